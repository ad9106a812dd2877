// Golden rings: reference results of the ring function, which may change only together with HASH_VERSION. A
// client in another language can check itself against them. To regenerate golden.json, run
// `npx tsx test/unit/core/ring/golden.ts && npm run format`.

import { writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import type { Hashes } from "../../../../src/base/hashing/hash.ts";
import { SLOT_COUNT, type Slot } from "../../../../src/base/ids.ts";
import { Ring, type RingMember, ringParameters } from "../../../../src/core/ring/ring.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { member, plainMembers } from "./members.ts";

/** The rings by name. */
export const GOLDEN_RINGS: Readonly<Record<string, { members: readonly RingMember[]; replicas: number }>> = {
  one: { members: plainMembers(1), replicas: 3 },
  two: { members: plainMembers(2), replicas: 3 },
  three: { members: plainMembers(3), replicas: 3 },
  seven: { members: plainMembers(7), replicas: 3 },
  sevenWithFiveReplicas: { members: plainMembers(7), replicas: 5 },
  sevenWeightedInZones: {
    members: [1, 2, 3, 1, 2, 3, 4].map((weight, index) =>
      member(`node-${index + 1}`, weight, `zone-${index % 3}`),
    ),
    replicas: 3,
  },
  fiveWithOneLimited: {
    members: [1, 1, 1, 1, 8].map((weight, index) => member(`node-${index + 1}`, weight)),
    replicas: 3,
  },
  hundred: { members: plainMembers(100), replicas: 3 },
};

/**
 * Returns the summary of a ring that golden.json stores. Each digest is the xxHash64 of one line per slot,
 * joined by newlines. Within a line, member IDs are joined by commas.
 */
export function goldenOf(ring: Ring, hashes: Hashes) {
  const slots = Array.from({ length: SLOT_COUNT }, (_, slot) => slot as Slot);
  return {
    ringId: ring.id,
    ownersDigest: hashes.hash64Hex(slots.map((slot) => ring.ownerOf(slot)).join("\n")),
    listsDigest: hashes.hash64Hex(slots.map((slot) => ring.preferenceList(slot).join()).join("\n")),
    lists: Object.fromEntries(
      [0, 1, 5798, 12739, 16383].map((slot) => [slot, ring.preferenceList(slot as Slot)]),
    ),
  };
}

export const GOLDEN_FILE = fileURLToPath(new URL("golden.json", import.meta.url));

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const hashes = await loadHashes();
  const golden = Object.fromEntries(
    Object.entries(GOLDEN_RINGS).map(([name, { members, replicas }]) => [
      name,
      { members, replicas, ...goldenOf(Ring.build(members, ringParameters(replicas), hashes), hashes) },
    ]),
  );
  writeFileSync(GOLDEN_FILE, `${JSON.stringify(golden, undefined, 2)}\n`);
}
