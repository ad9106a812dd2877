// Captures every packet between machines (network namespaces) whose nodes have a secret and no certificates.
// It needs root, and Python for a packet socket.

import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, type TestContext, test, vi } from "vitest";
import { HostNetwork } from "../../../cluster/namespaces.ts";
import { PLAIN_LINKS } from "../../../cluster/plain-links.ts";
import { userEntry } from "../../../src/server/security/users.ts";
import { Application, type Variables } from "../../support/application.ts";
import { COMMAND } from "../../support/ensure-built.ts";

const PYTHON = process.env.PYTHON ?? "python3";
const CAN_CAPTURE = HostNetwork.obstacle() === undefined && spawnSync(PYTHON, ["-V"]).status === 0;
const PATIENCE = { timeout: 120_000, interval: 250 };
const SECRET = "a secret of sixteen bytes";
const USER_SECRET = "the secret of the user";
const [KEY, VALUE] = ["session:Zq3xKv9TnW1s", "ada@example.com"];
/** 3 is ETH_P_ALL, and 33 is SO_RCVBUFFORCE. */
const CAPTURE = `import socket, sys
packets = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3))
packets.setsockopt(socket.SOL_SOCKET, 33, 64 << 20)
packets.bind(("eth0", 3))
file = open(sys.argv[1], "ab", 0)
print("capturing", flush=True)
while True: file.write(packets.recv(1 << 17))`;
const CALLS = `import { connect } from "ringhold";
const { RINGHOLD_URL, RINGHOLD_USER: user, RINGHOLD_SECRET: secret } = process.env;
const cache = await connect(RINGHOLD_URL, { user, secret, timeout: 30000, connectTimeout: 30000 });
await cache.set("${KEY}", "${VALUE}");
await cache.set("${KEY}:large", "${VALUE}".repeat(20000));
if ((await cache.get("${KEY}")) !== "${VALUE}") throw new Error("wrong value");
await cache.close();`;

/** Uses a cluster on hosts 1 and 2 from host 3, and returns what each step has shown to the network. */
async function capture(context: TestContext, variables: Variables): Promise<Record<string, string[]>> {
  const app = new Application(context);
  const network = HostNetwork.create(3);
  context.onTestFinished(() => network.remove());
  const user = userEntry("api", [USER_SECRET], { classes: ["read", "write", "admin"], prefixes: [""] });
  app.write("users.json", JSON.stringify({ users: [user] }));
  app.write("calls.js", CALLS);
  const start = (host: number, words: readonly string[], more: Variables = {}) => {
    const [program, ...args] = [...network.launcher(host), ...words];
    return app.start(args, { RINGHOLD_SECRET: SECRET, ...variables, ...more }, program);
  };
  const run = async (words: readonly string[], more: Variables = {}): Promise<string> => {
    const server = { RINGHOLD_URL: `${network.address(1)}:7400`, RINGHOLD_TIMEOUT: "30s" };
    const command = start(3, [process.execPath, ...words], { ...server, ...more });
    expect(await command.ended, command.output).toBe(0);
    return command.output;
  };
  const addNode = async (host: number, flags: readonly string[]): Promise<void> => {
    const address = `${network.address(host)}:7400`;
    start(host, [
      process.execPath,
      COMMAND,
      "node",
      "--listen",
      address,
      "--users-file",
      "users.json",
      ...flags,
    ]);
    await vi.waitFor(async () => expect((await fetch(`http://${address}/readyz`)).ok).toBe(true), PATIENCE);
  };
  const file = join(app.folder, "packets");
  // All traffic that leaves a machine passes host 1 or 2.
  for (const tap of [1, 2].map((host) => start(host, [PYTHON, "-c", CAPTURE, file])))
    await vi.waitFor(() => expect(tap.output).toBe("capturing\n"), PATIENCE);
  const asUser = { RINGHOLD_USER: "api", RINGHOLD_SECRET: USER_SECRET };
  const steps = {
    calls: () => run(["calls.js"]),
    join: () => addNode(2, ["--join", `${network.address(1)}:7400`]),
    "calls of a user": () => run(["calls.js"], asUser),
    export: () => run([COMMAND, "snapshot", "export", "entries.jsonl"]),
    import: () => run([COMMAND, "snapshot", "import", "entries.jsonl"]),
    explain: async () => expect(await run([COMMAND, "explain", KEY], asUser)).not.toContain("no answer"),
    status: () => run([COMMAND, "status"]),
  };
  const texts = { key: KEY.split(":")[1]!, value: VALUE, status: "slotsWarming", secret: "secret of" };
  const shown: Record<string, string[]> = {};
  await addNode(1, []);
  for (const [name, step] of Object.entries(steps)) {
    const before = readFileSync(file).length;
    await step();
    // The capture has caught up once it shows a later request.
    const mark = `/healthz?${before}`;
    for (const host of name === "calls" ? [1] : [1, 2]) {
      await fetch(`http://${network.address(host)}:7400${mark}-${host}`);
      await vi.waitUntil(() => readFileSync(file).includes(`${mark}-${host}`, before), PATIENCE);
    }
    const packets = readFileSync(file).subarray(before);
    shown[name] = Object.entries(texts).flatMap(([what, text]) => (packets.includes(text) ? [what] : []));
  }
  return shown;
}

test.runIf(CAN_CAPTURE)(
  "Calls, a join and commands show the network no key, value or status",
  async (context) => {
    const shown = await capture(context, {});

    expect(Object.entries(shown).filter(([, texts]) => texts.length > 0)).toEqual([]);
  },
);

test.runIf(CAN_CAPTURE)(
  "The same capture finds them in every step when the links stay plain",
  async (context) => {
    const entry = expect.arrayContaining(["key", "value"]);

    expect(await capture(context, PLAIN_LINKS)).toEqual({
      ...{ calls: entry, join: entry, "calls of a user": entry, export: entry, import: entry },
      explain: expect.arrayContaining(["key"]),
      status: expect.arrayContaining(["status"]),
    });
  },
);
