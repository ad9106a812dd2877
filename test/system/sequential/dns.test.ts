// Each kind of process under each fault of DNS, on the system's resolver. Every case has its own network and
// mount namespace, with a name server and a resolv.conf. That needs root on Linux.

import { spawnSync } from "node:child_process";
import { describe, expect, type TestContext, test, vi } from "vitest";
import { Application, type ApplicationProcess, type Variables } from "../../support/application.ts";
import { COMMAND } from "../../support/ensure-built.ts";

const hasNamespaces =
  spawnSync("unshare", ["--net", "--mount", "ip", "link", "set", "lo", "up"]).status === 0;
const SECRET = "a secret of sixteen bytes";
/** Ends before the resolver or the product gives up on a query that the name server has dropped. */
const PATIENCE = { timeout: 50_000, interval: 250 };
const ANSWERING = "nameserver 127.0.0.1\noptions timeout:30 attempts:5\n";
const THREE_NAMES = ["1", "2", "3"];

interface Fault {
  readonly title: string;
  readonly resolvConf: string;
  /** An expression of `name`, `caller` and `count`, the number of that caller's earlier queries. */
  readonly drops: string;
  /** The first labels of the seed names: a node's number, or `all`. */
  readonly seeds: readonly string[];
  readonly nodes: readonly number[];
  /** Whether the name server stops dropping queries after a few seconds. */
  readonly isOutage?: boolean;
}

const BASE = { resolvConf: ANSWERING, drops: "false", seeds: THREE_NAMES, nodes: [1, 2, 3] };
const FAULTS: readonly Fault[] = [
  {
    ...BASE,
    title: "each lookup takes a second",
    resolvConf: "nameserver 127.0.0.2\nnameserver 127.0.0.1\noptions timeout:1\n",
  },
  { ...BASE, title: "the name server is silent at first", drops: "true", isOutage: true },
  { ...BASE, title: "the first of three names is silent", drops: 'name === "1"', nodes: [2, 3] },
  { ...BASE, title: "the first query is lost", drops: "count === 0", seeds: ["all"] },
];

/** Answers `N.CALLER.test` with 127.0.0.1N, and evaluates its input lines. 127.0.0.2 never answers. */
const NAME_SERVER = `import { createSocket } from "node:dgram";
import { createInterface } from "node:readline";
let drops = process.argv[2];
const counts = {};
const dropped = new Set();
createSocket("udp4").bind(53, "127.0.0.2");
const server = createSocket("udp4", (query, { port, address }) => {
  const head = Buffer.from(query.subarray(0, query.indexOf(0, 12) + 5)).fill(0, 6, 12);
  const [, name, caller] = head.toString("latin1", 12).split(/[^a-z0-9]/);
  const count = (counts[caller] = (counts[caller] ?? -1) + 1);
  // The resolver resends a query under the same ID, so only a new lookup gets an answer.
  if (eval(drops)) dropped.add(head.toString("hex"));
  if (dropped.has(head.toString("hex"))) return;
  const numbers = head.at(-3) !== 1 ? [] : name === "all" ? [1, 2, 3] : [Number(name)];
  head.writeUInt16BE(0x8180, 2);
  head.writeUInt16BE(numbers.length, 6);
  const records = numbers.map((n) => Buffer.from([192, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 127, 0, 0, 10 + n]));
  server.send([head, ...records], port, address);
}).bind(53, "127.0.0.1");
for await (const line of createInterface({ input: process.stdin }))
  console.log("result", JSON.stringify({ value: await Promise.resolve(eval(line)).catch(String) }));`;

/** Lasts five seconds, and hangs if the cache holds both of the threads that run lookups. */
const OWN_LOOKUPS = `(async () => {
  for (let count = 0; count < 50; count++) {
    await (await import("node:dns/promises")).lookup("localhost");
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
  return "done";
})()`.replaceAll("\n", "");

async function startNetwork(context: TestContext, fault: Fault) {
  const home = new Application(context);
  home.write("resolv.conf", fault.resolvConf);
  const setUp = 'ip link set lo up && mount --bind resolv.conf /etc/resolv.conf && exec "$0" "$@"';
  const program = [process.execPath, home.write("name-server.js", NAME_SERVER), fault.drops];
  const server = home.start(["--net", "--mount", "sh", "-c", setUp, ...program], {}, "unshare");
  await server.run("0");
  const start = (args: readonly string[], variables: Variables = {}): ApplicationProcess => {
    const app = new Application(context);
    const enter = [`--target=${server.pid}`, "--net", "--mount", `--wd=${app.folder}`, process.execPath];
    return app.start([...enter, ...args], { RINGHOLD_SECRET: SECRET, ...variables }, "nsenter");
  };
  return {
    start,
    seedsOf: (caller: string) => fault.seeds.map((name) => `${name}.${caller}.test:7400`).join(),
    startNode: (...flags: string[]) => start([COMMAND, "node", "--memory", "32mb", ...flags]),
    async passOutage(application = server): Promise<void> {
      if (fault.isOutage !== true) return;
      expect(await application.run(OWN_LOOKUPS)).toBe("done");
      await server.run('drops = "false"');
    },
    async expectMembers(nodes: readonly number[]): Promise<void> {
      const headers = JSON.stringify({ authorization: `Bearer ${SECRET}` });
      const alive = `fetch("http://127.0.0.1${nodes[0]}:7400/status", { headers: ${headers} })
        .then((reply) => reply.json())
        .then(({ members }) => members.filter(({ liveness }) => liveness === "alive").length)`;
      await vi.waitFor(
        async () => expect(await server.run(alive.replaceAll("\n", ""))).toBe(nodes.length),
        PATIENCE,
      );
    },
  };
}

describe.runIf(hasNamespaces).each(FAULTS)("When $title,", (fault) => {
  test("a client reaches its cluster", async (context) => {
    const network = await startNetwork(context, fault);
    network.startNode("--listen", "0.0.0.0:7400", "--advertise", "127.0.0.11:7400");
    await network.expectMembers([1]);

    const client = network.start(["repl.js"], {
      RINGHOLD_URL: `ringhold://${network.seedsOf("client")}`,
      OPTIONS: JSON.stringify({ lazy: fault.isOutage }),
    });
    await network.passOutage(client);

    await vi.waitFor(async () => expect(await client.run('cache.set("key", 1)')).toBe(true), PATIENCE);
  });

  test("standalone nodes form one cluster", async (context) => {
    const network = await startNetwork(context, fault);

    for (const n of fault.nodes) {
      const addresses = ["--listen", `127.0.0.1${n}:7400`, "--advertise", `${n}.peer.test:7400`];
      network.startNode("--name", `n${n}`, ...addresses, "--join", network.seedsOf(`n${n}`));
    }
    await network.passOutage();

    await network.expectMembers(fault.nodes);
  });

  test("background nodes form one cluster", async (context) => {
    const network = await startNetwork(context, fault);

    const applications = fault.nodes.map((n) =>
      network.start(["repl.js"], {
        RINGHOLD_JOIN: network.seedsOf(`n${n}`),
        OPTIONS: JSON.stringify({ lazy: true, node: { listen: `127.0.0.1${n}:7400`, memory: "32mb" } }),
      }),
    );
    await network.passOutage(applications[0]);

    await network.expectMembers(fault.nodes);
  });
});
