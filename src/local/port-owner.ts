// Says who holds a port that a local cluster needs, and how to free it.

import { httpGet } from "./node-http.ts";
import { flagOf, scanNodes } from "./node-scan.ts";
import { stateFlag } from "./state-directory.ts";

/**
 * Returns a phrase to follow "in use by". A Redis port is not asked, because Redis logs an HTTP request as an
 * attack.
 */
export async function describePortOwner(
  port: number,
  { mayAsk }: { readonly mayAsk: boolean },
): Promise<string> {
  const address = `127.0.0.1:${port}`;
  const local = scanNodes().find((node) => [node.address, flagOf(node, "--redis")].includes(address));
  if (local !== undefined)
    return `${local.name} of a local Ringhold cluster, which \`ringhold cluster stop${stateFlag(local.stateDirectory)}\` stops`;
  const answer = mayAsk ? await httpGet(address, "/status").catch(() => undefined) : undefined;
  const id = /^\{"id":"([\w.:-]+)",.*"clusterName":/.exec(answer?.body ?? "")?.[1];
  if (id === undefined && !answer?.body.startsWith("The cluster's secret is required"))
    return "another program";
  return `${id === undefined ? "a Ringhold node" : `the Ringhold node ${id}`}, which \`ringhold cluster stop\` in its project's folder stops, or else a signal to its process`;
}
