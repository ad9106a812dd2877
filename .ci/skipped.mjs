// Reads vitest's JSON reports: prints how many tests ran in none of them, and on stderr which. Those of the
// soak tier are only counted.

import { readFileSync } from "node:fs";
import { relative } from "node:path";

const tests = process.argv
  .slice(2)
  .flatMap((path) => JSON.parse(readFileSync(path, "utf8")).testResults)
  .flatMap(({ name, assertionResults }) =>
    assertionResults.map((test) => ({ ...test, id: `${relative(".", name)}: ${test.fullName}` })),
  );
const skipped = new Map(tests.map((test) => [test.id, test]));
for (const { id, status } of tests) if (status === "passed" || status === "failed") skipped.delete(id);

const others = [...skipped.values()].filter(({ tags }) => !tags.includes("soak"));
for (const { id } of others) process.stderr.write(`SKIPPED: ${id}\n`);
process.stderr.write(`SKIPPED: ${skipped.size - others.length} tests of the soak tier\n`);
process.stdout.write(`${skipped.size}\n`);
