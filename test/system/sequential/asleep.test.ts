import { spawn } from "node:child_process";
import { once } from "node:events";
import { afterEach, expect, test } from "vitest";
import { connect } from "../../../src/index.ts";
import { waitFor } from "../../../src/local/wait.ts";
import { ROOT } from "../../support/ensure-built.ts";

const TTL_MS = 2_000;
/** A long timeout, because the client may have to reconnect after the simulated sleep. */
const PATIENT = { timeout: 10_000 };

const ends: (() => unknown)[] = [];

afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

test.runIf(process.platform === "linux")(
  "Nodes that wake up serve nothing that has expired meanwhile, and keep what is new",
  async () => {
    const program = ["--import", "tsx", "test/support/sleeping-machine.ts"];
    const child = spawn(process.execPath, program, { cwd: ROOT, stdio: ["ignore", "pipe", "inherit"] });
    ends.push(() => child.kill("SIGKILL"));
    const [url] = (await once(child.stdout.setEncoding("utf8"), "data")) as [string];
    const cache = await connect(url.trim());
    ends.push(() => cache.close());
    const keys = Array.from({ length: 10 }, (_, index) => `k${index}`);
    for (const key of keys) await cache.set(key, 1, { ttl: TTL_MS, ...PATIENT });
    await cache.set("kept", 2, PATIENT);
    const expiredMs = Date.now() + TTL_MS;

    child.kill("SIGSTOP");
    await waitFor(() => Date.now() > expiredMs, { what: "the entries to expire" });
    child.kill("SIGCONT");

    for (const key of keys) expect(await cache.get(key, PATIENT)).toBeUndefined();
    expect(await cache.get("kept", PATIENT)).toBe(2);
  },
);
