// `npm run model -- DEPTH [hasty|credulous]`: searches the recovery model from rings of one to five nodes.

import { CREDULOUS, CURRENT, HASTY } from "./rules.ts";
import { search } from "./search.ts";
import { initialState, NODES_MAX, SEED_KINDS } from "./state.ts";

const depth = Number(process.argv[2] ?? 6);
const rules = { hasty: HASTY, credulous: CREDULOUS }[process.argv[3] ?? ""] ?? CURRENT;

for (let size = 1; size <= NODES_MAX; size++) {
  for (const seeds of SEED_KINDS) {
    const { states, violations } = search(initialState(size, seeds), { rules, depth });
    console.log(`ring of ${size}, seeds by ${seeds}, depth ${depth}: ${states} states expanded`);
    for (const [invariant, history] of Object.entries(violations)) {
      console.log(`  ${invariant}: ${history}`);
      process.exitCode = 1;
    }
  }
}
