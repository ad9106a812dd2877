// `ringhold status`: prints the members table and the cluster's health, such as SAFE. `--watch` refreshes
// until Ctrl-C; `--check` sets the exit code by the health; `--json` prints the queried node's full status.

import type { Command } from "commander";
import { type ConnectionOptions, httpOptions } from "../connection.ts";
import { describeError, EXIT } from "../errors.ts";
import { option } from "../options.ts";
import {
  type ClusterView,
  collectView,
  fetchFirstStatus,
  isUnavailable,
  worstStatus,
} from "../output/fetch-cluster-status.ts";
import { widthOf } from "../output/fit-width.ts";
import { redraw } from "../output/live-view.ts";
import { noteLines, renderMembers, renderVerdict } from "../output/members-table.ts";
import { paintFor, printJson, printResult } from "../output/output.ts";
import { untilInterrupted } from "../process/signals.ts";
import { clientCommand } from "./client-command.ts";

interface StatusOptions extends ConnectionOptions {
  readonly watch?: boolean;
  readonly check?: boolean;
}

export function statusCommand(): Command {
  return clientCommand(
    "status",
    "show the members, and whether the cluster can lose a node without data loss",
  )
    .addOption(option("--watch", "refresh the output until Ctrl-C"))
    .addOption(
      option("--check", "exit with 0 if SAFE, 4 if UNAVAILABLE, and 3 in any other state").conflicts("watch"),
    )
    .action((options: StatusOptions) => (options.watch ? watch(options) : showOnce(options)));
}

async function showOnce(options: StatusOptions): Promise<void> {
  const http = httpOptions(options);
  if (options.json && !options.check) return printJson(await fetchFirstStatus(options.server.seeds, http));
  const view = await collectView(options.server.seeds, http);
  printResult(options, view.asked, ...renderMembers(view, paintFor(process.stdout), widthOf(process.stdout)));
  if (!options.check) return;
  const worst = worstStatus(view);
  if (isUnavailable(worst)) process.exitCode = EXIT.unavailable;
  else if (!worst.isSafe) process.exitCode = EXIT.notSafe;
}

async function watch(options: StatusOptions): Promise<void> {
  const http = httpOptions(options);
  const paint = paintFor(process.stdout);
  const render = (toLines: (view: ClusterView) => string[]): Promise<string[]> =>
    collectView(options.server.seeds, http)
      .then(toLines)
      .catch((error: unknown) => [describeError(error).message]);
  await untilInterrupted((signal) =>
    redraw({
      stream: process.stdout,
      isLive: process.stdout.isTTY && !options.json,
      signal,
      lines: () => render((view) => renderMembers(view, paint, widthOf(process.stdout))),
      plain: async () =>
        options.json
          ? jsonLine(options.server.seeds, http)
          : (await render((view) => [plainLine(view)])).join(""),
    }),
  );
}

/** Returns the cluster's health as one line, preceded by any notes. */
function plainLine(view: ClusterView): string {
  return [...noteLines(view), renderVerdict(view)].join("; ");
}

async function jsonLine(...asked: Parameters<typeof fetchFirstStatus>): Promise<string> {
  return JSON.stringify(
    await fetchFirstStatus(...asked).catch((error: unknown) => ({ error: describeError(error) })),
  );
}
