// Tells a member that has moved from a backup that is being tried out. Both start at a new address, from a
// folder that looks like a copy. But a backup's writer still runs, or its cluster does not. The node asks as
// a client, which changes nothing in that cluster.

import { familyOf } from "../../base/connection/cluster-id.ts";
import type { CacheError } from "../../base/errors.ts";
import { optionError } from "../../base/errors.ts";
import type { Topology } from "../../core/messages/replies.ts";
import type { SnapshotHead } from "../../disk/snapshot-metadata.ts";
import { clientIdentity } from "../../io/links/link.ts";
import { dialLink } from "../../io/links/link-dial.ts";
import { deferred, withTimeout } from "../async-helpers.ts";
import type { Credentials } from "../security/credentials.ts";

/** The limit of a dial, and of the wait for its first message. */
const ANSWER_MS = 2_000;
/** The members after these are not asked. */
const ASKED_MAX = 16;

type Secrets = Pick<Credentials, "secrets" | "tls">;

/** Whether the cluster that wrote the snapshot runs, and the node that wrote it does not. */
export async function isMissedByItsCluster(head: SnapshotHead, credentials: Secrets): Promise<boolean> {
  const asked = head.members.filter(({ id }) => id !== head.node).slice(0, ASKED_MAX);
  const answers = await Promise.allSettled(
    asked.map(({ address }) => topologyAt(address, head, credentials)),
  );
  return answers.some(
    (answer) =>
      answer.status === "fulfilled" &&
      answer.value?.members.every(({ id, liveness }) => id !== head.node || liveness !== "alive") === true,
  );
}

/**
 * Whether the node that wrote the snapshot answers at its address, as after a restore that moved this folder
 * aside.
 */
export async function isWriterRunning(head: SnapshotHead, credentials: Secrets): Promise<boolean> {
  const address = head.members.find(({ id }) => id === head.node)?.address ?? "";
  const topology = await topologyAt(address, head, credentials).catch(() => undefined);
  return (
    topology?.members.some(
      (member) => member.id === head.node && member.address === address && member.liveness === "alive",
    ) === true
  );
}

export function movedFolderError(path: string, { node, members }: SnapshotHead): CacheError {
  const seeds = members.flatMap(({ id, address }) => (id === node ? [] : [address])).slice(0, 3);
  const advice = `set join to ${seeds.join(",")} to return to it, or bootstrap to try a backup apart from it`;
  return optionError(
    "join",
    `Option data: ${path} belongs to ${node}, whose cluster runs without it: ${advice}`,
  );
}

/** `undefined` if another cluster has the address now. */
async function topologyAt(
  address: string,
  head: SnapshotHead,
  credentials: Secrets,
): Promise<Topology | undefined> {
  const topology = deferred<Topology>();
  const link = await dialLink({
    address,
    path: "client",
    isOperator: true,
    identity: clientIdentity({ clientId: 1, clusterName: head.cluster }),
    secret: credentials.secrets,
    tls: credentials.tls,
    timeoutMs: ANSWER_MS,
    onLink: () => ({
      onMessages: (messages) => {
        for (const message of messages) if (message.kind === "topology") topology.resolve(message);
      },
      onClose: () => {},
    }),
  });
  try {
    if (familyOf(link.remote.clusterId) !== familyOf(head.genesisId)) return undefined;
    return await withTimeout(topology.promise, ANSWER_MS, () => new Error(`${address} sent no topology`));
  } finally {
    link.close();
  }
}
