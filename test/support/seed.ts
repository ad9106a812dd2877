// Fixes the seed of property tests, so that every run tries the same examples and failures are reproducible.
// To try other examples, run for instance `SEED=7 npx vitest run test/unit/wire`.

import fc from "fast-check";

fc.configureGlobal({ seed: Number(process.env.SEED ?? 1) });
