// When the operating system grants less memory than configured, a node must evict entries and keep running.

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { afterEach, expect, test } from "vitest";
import { connect } from "../../../../src/index.ts";
import { waitFor } from "../../../../src/local/wait.ts";
import { COMMAND } from "../../../support/ensure-built.ts";

/** The memory limit is this much above the size of an empty process, which varies by Node.js version. */
const HEADROOM_KILOBYTES = 191_000;
const PRINT_DATA_KILOBYTES = String.raw`/VmData:\s*(\d+)/.exec(fs.readFileSync("/proc/self/status", "utf8"))[1]`;
const VALUE = "x".repeat(100_000);

const ends: (() => unknown)[] = [];

afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

test.runIf(process.platform === "linux")(
  "A node evicts where its memory limit is below its budget",
  async () => {
    const emptyKilobytes = Number(execFileSync(process.execPath, ["-p", PRINT_DATA_KILOBYTES]));
    const command = `ulimit -d ${emptyKilobytes + HEADROOM_KILOBYTES}; exec "$@"`;
    const node = [process.execPath, COMMAND, "node", "--listen", "127.0.0.1:0", "--memory", "1gb"];
    const child = spawn("sh", ["-c", command, "sh", ...node], { stdio: ["ignore", "pipe", "pipe"] });
    ends.push(() => child.kill("SIGKILL"));
    let output = "";
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding("utf8").on("data", (text: string) => {
        output += text;
      });
    const url = await waitFor(() => /ready \S+ (\S+)/.exec(output)?.[1], { what: "the node" });
    const cache = await connect(url);
    ends.push(() => cache.close());

    for (let count = 0; count < 1_000; count++) await cache.set(`k${count}`, VALUE, { timeout: 10_000 });

    expect(await cache.get("k999")).toBe(VALUE);
    expect(await cache.get("k0")).toBeUndefined();
    expect(output).toContain("the memory limit is too low for `memory`");
    expect(output).toContain("no more memory for entries");
    child.kill("SIGTERM");
    expect(await once(child, "exit")).toEqual([0, null]);
  },
);
