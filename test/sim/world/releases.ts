// Earlier releases, as far as a peer can tell them apart: the capabilities that they announce in the
// handshake, and the message kinds that they can decode.
//
// A simulated node of an earlier release runs the current core, with links that share only that release's
// capabilities. This tests the current code's fallbacks. `npm run test:upgrade` runs the released code.
//
// The lists are copied from the released commits and never derived from `src`, so that they also check
// `capabilityFor`.

import { downgradeFor } from "../../../src/core/compatibility/message-downgrade.ts";
import type { Message } from "../../../src/core/messages/message.ts";
import type { Link } from "../../../src/io/links/link.ts";
import { mayReceive, type NodeMessage } from "../../../src/server/links/peer-send-queue.ts";
import { Violation } from "../checkers/violation.ts";

/** A released version. Where one is optional, `undefined` stands for the current build. */
export interface Release {
  readonly name: string;
  readonly capabilities: readonly string[];
  readonly messageKinds: ReadonlySet<string>;
}

/** Commit fe370cd. */
export const RELEASE_0_1: Release = {
  name: "0.1.0",
  capabilities: ["overloaded", "redis-door", "secrets"],
  messageKinds: new Set([
    ...[
      "ack",
      "catchUp",
      "catchUpReply",
      "trackedChanges",
      "clear",
      "clearReplica",
      "clearReplicaReply",
      "cleared",
    ],
    ...["command", "commanded", "count", "counted", "redisAddress", "failed", "forward", "forwarded", "get"],
    ...["gossip", "got", "nack", "overloaded", "ping", "place", "pong", "probe", "probeRequest", "publish"],
    ...["pull", "pulled", "read", "readReply", "replicate", "replicated", "scan", "scanned", "secrets"],
    ...["sync", "topology", "trackSlots", "trackingSlots", "write", "written"],
  ]),
};

/** Commit 6151ef8. */
export const RELEASE_0_2: Release = {
  name: "0.2.0",
  capabilities: [
    ...RELEASE_0_1.capabilities,
    ...["listeners", "loads", "exact", "formation", "reports", "transactions", "snapshots", "follow"],
    ...["about", "turns", "direct", "departed", "one-link", "topology-news"],
  ],
  messageKinds: new Set([
    ...RELEASE_0_1.messageKinds,
    ...["buildInfo", "askReport", "await", "awaited", "claim", "claimed", "confirm", "decide", "departed"],
    ...["follow", "followed", "invalidate", "invalidateAll", "invalidated", "listeners", "listening"],
    ...["promise", "promised", "pullLoaded", "pullNewer", "release", "report", "settle", "snapshot"],
    "topologyUpdate",
  ]),
};

/** Commit 72e0b97. */
export const RELEASE_0_3: Release = {
  name: "0.3.0",
  capabilities: [
    ...RELEASE_0_2.capabilities,
    ...["collections", "purges", "safety", "lock-queues", "invalidate-up-to", "recovery", "databases"],
    "events",
  ],
  messageKinds: new Set([
    ...RELEASE_0_2.messageKinds,
    ...["absenceQuery", "absenceReply", "countDatabase", "forget", "idle", "invalidateUpTo", "pinnedRoom"],
    ...["poll", "polled", "post", "purgeAck", "purged", "queue", "queued", "recover", "relay", "safetyQuery"],
    ...["safetyReply", "shardListeners", "shardPublish", "stopping", "use", "used"],
  ]),
};

/** Commit 42ecb47. */
export const RELEASE_0_4: Release = {
  name: "0.4.0",
  capabilities: [...RELEASE_0_3.capabilities, "merge", "proxy", "patches"],
  messageKinds: new Set([...RELEASE_0_3.messageKinds, "forgetSlots", "proxy", "scanOwned"]),
};

/** Commit 8f03f2b2. */
export const RELEASE_0_5: Release = {
  name: "0.5.0",
  capabilities: [
    ...RELEASE_0_4.capabilities,
    ...["zone-groups", "tag-checksums", "hash-order", "counter-expiry", "heads"],
  ],
  messageKinds: new Set([...RELEASE_0_4.messageKinds, "invalidateRules", "invalidateTags", "memoryInfo"]),
};

/** Commit dd6f1e41. */
export const RELEASE_0_6: Release = {
  name: "0.6.0",
  capabilities: [...RELEASE_0_5.capabilities, "data-versions", "follow-rules"],
  messageKinds: new Set([...RELEASE_0_5.messageKinds, "pendingCutoff"]),
};

/** Commit 57ea5df6. */
export const RELEASE_0_8: Release = {
  name: "0.8.0",
  capabilities: [...RELEASE_0_6.capabilities, "version-queries", "owner-handover", "write-histories"],
  messageKinds: new Set([...RELEASE_0_6.messageKinds, "versionQuery", "versionReply"]),
};

/** Commit b4c7d314. */
export const RELEASE_0_9: Release = {
  name: "0.9.0",
  capabilities: [...RELEASE_0_8.capabilities, "fingerprints", "version-lanes", "keep-place"],
  messageKinds: new Set([...RELEASE_0_8.messageKinds, "keepPlace"]),
};

export function supports(release: Release | undefined, capability: string): boolean {
  return release?.capabilities.includes(capability) ?? true;
}

/** The capabilities that two processes share; `undefined` if both run the current build. */
export function sharedCapabilities(
  a: Release | undefined,
  b: Release | undefined,
): readonly string[] | undefined {
  if (a === undefined || b === undefined) return (a ?? b)?.capabilities;
  return a.capabilities.filter((name) => b.capabilities.includes(name));
}

/** Whether the server would send this message over a link with these capabilities. */
export function isCarried(capabilities: readonly string[], message: Message): boolean {
  return mayReceive(linkWith(capabilities), message as NodeMessage);
}

/** The message as the server downgrades it for a link with these capabilities. */
export function downgraded(capabilities: readonly string[], message: Message): Message {
  return downgradeFor(linkWith(capabilities), message);
}

/** @throws {Violation} if the receiver's release cannot decode one of the messages */
export function checkDecodable(release: Release, messages: readonly Message[], route: string): void {
  const unknown = messages.find(({ kind }) => !release.messageKinds.has(kind));
  if (unknown === undefined) return;
  const text = `${route}: ${release.name} cannot decode "${unknown.kind}"`;
  throw new Violation("no message without its capability", text);
}

/** The part of a link that the server's compatibility rules read. */
function linkWith(capabilities: readonly string[]): Link {
  return { remote: { capabilities } } as Link;
}
