// Reads vitest's JSON report: prints how many tests passed and failed, and on stderr what failed and why.

import { readFileSync } from "node:fs";
import { relative } from "node:path";

const report = JSON.parse(readFileSync(process.argv[2], "utf8"));

function tell(what, why) {
  const lines = why.split("\n").filter((line) => !line.includes("node_modules"));
  process.stderr.write(`FAILED: ${what}\n${lines.slice(0, 6).join("\n").slice(0, 800)}\n`);
}

for (const { name, message, assertionResults } of report.testResults) {
  const file = relative(".", name);
  if (message) tell(file, message);
  for (const { status, fullName, failureMessages } of assertionResults) {
    if (status === "failed") tell(`${file}: ${fullName}`, failureMessages.join("\n"));
  }
}
process.stdout.write(`${report.numPassedTests} ${report.numFailedTests}\n`);
