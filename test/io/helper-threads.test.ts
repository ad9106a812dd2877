import { execFileSync } from "node:child_process";
import { getPriority } from "node:os";
import { expect, test } from "vitest";

test("deprioritizeHelperThreads lowers the priority of every thread but the main one", {
  tags: "linux",
}, () => {
  const program = `
    const threads = fs.readdirSync("/proc/self/task").map(Number).filter((id) => id !== process.pid);
    import("${new URL("../../src/io/helper-threads.ts", import.meta.url)}").then((module) => {
      module.deprioritizeHelperThreads();
      console.log(JSON.stringify([os.getPriority(), ...new Set(threads.map((id) => os.getPriority(id)))]));
    });`;

  const output = execFileSync(process.execPath, ["--import", "tsx", "-e", program], { encoding: "utf8" });

  expect(JSON.parse(output)).toEqual([getPriority(), Math.min(19, getPriority() + 8)]);
});
