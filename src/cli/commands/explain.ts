// `ringhold explain KEY`: asks each replica of a key what it holds, and says why the key hits or misses.

import type { Command } from "commander";
import { escapeControls } from "../../base/text/escape-controls.ts";
import { columnsOf, renderTable } from "../../base/text/text-table.ts";
import type { CopyState } from "../../core/read/key-state.ts";
import { wallMs } from "../../io/time/clock.ts";
import { type ConnectionOptions, httpOptions, withCache } from "../connection.ts";
import { describeError } from "../errors.ts";
import { printResult } from "../output/output.ts";
import { clientCommand, type NamespaceOptions, withNamespace } from "./client-command.ts";

type Answered = { readonly id: string } & CopyState;
type Replica = Answered | { readonly id: string; readonly error: string };

export function explainCommand(): Command {
  const description = "say why a key misses, and print each replica's version";
  return withNamespace(clientCommand("explain <key>", description)).action(explain);
}

function explain(given: string, options: NamespaceOptions): Promise<void> {
  return withCache(options, async (cache) => {
    const { decisiveCopyOf, reasonOf } = await import("../../core/read/key-state.ts");
    const { namespacePrefix } = await import("../../client/calls/namespaces.ts");
    const { namespace } = options;
    const key =
      namespace === undefined ? given : namespacePrefix(namespace, { prefix: "", namespace: "" }) + given;
    const { slot, replicas: ids } = cache.locate(key);
    const addresses = new Map(cache.topology().members.map(({ id, address }) => [id, address]));
    // The client's ring consists of its members.
    const replicas = await Promise.all(
      ids.map((id) => ask({ id, address: addresses.get(id)! }, key, options)),
    );
    const copy = decisiveCopyOf(replicas.filter((each): each is Answered => "state" in each));
    if (copy === undefined)
      throw new Error(
        `No replica answered: ${replicas.flatMap((each) => ("error" in each ? each.error : [])).join("; ")}`,
      );
    const { id: _, ...newest } = copy;
    const reason = reasonOf(copy, wallMs());
    const tags = copy.tags === undefined ? [] : [escapeControls(`tags: ${copy.tags.join(", ")}`)];
    const table = renderTable(columnsOf(["replica", "version", "state"]), replicas.map(rowOf));
    printResult(
      options,
      { key, slot, ...newest, reason, replicas },
      `${copy.state}: ${reason}`,
      ...tags,
      "",
      ...table,
    );
  });
}

async function ask(
  { id, address }: Readonly<Record<"id" | "address", string>>,
  key: string,
  options: ConnectionOptions,
): Promise<Replica> {
  const { httpGet } = await import("../../local/node-http.ts");
  try {
    const path = `/page/copy?${new URLSearchParams({ key })}`;
    const { status, body } = await httpGet(address, path, httpOptions(options));
    if (status === 200) return { id, ...(JSON.parse(body) as CopyState) };
    return { id, error: `${address}: HTTP ${status}, ${body.trim()}` };
  } catch (error) {
    return { id, error: describeError(error).message };
  }
}

function rowOf(replica: Replica): readonly string[] {
  if ("error" in replica) return [replica.id, "-", escapeControls(`no answer (${replica.error})`)];
  return [replica.id, String(replica.version ?? "-"), replica.state];
}
