// A web application with default timeouts, on machines (network namespaces) under
// PM2, and in containers (PID namespaces too). It needs root, an idle machine, and PM2 from
// `bash test/system/adapters/run.sh --install`.
// @module-tag soak

import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, type TestContext, test, vi } from "vitest";
import { HostNetwork } from "../../../cluster/namespaces.ts";
import { connect } from "../../../src/index.ts";
import { Application, type ApplicationProcess, statusAt, type Variables } from "../../support/application.ts";
import { ROOT } from "../../support/ensure-built.ts";
import { WEB_APPLICATION } from "../../support/web-application.ts";

const PATIENCE = { timeout: 120_000, interval: 250 };
const SECRET = "a secret of sixteen bytes";
const PM2 = join(ROOT, "test/system/adapters/node_modules/pm2/bin/pm2");
const KEYS = Array.from({ length: 200 }, (_, index) => `session:${index}`);
/** Prints each reply. A request to a worker that is killed has none. */
const VISITOR = `for (;;) {
  await fetch("http://127.0.0.1:3000/").then((reply) => reply.text()).then((text) => console.log(text.trim()), () => {});
  await new Promise((resolve) => setTimeout(resolve, 100));
}`;
/** Records why a call failed, without a change to the example. */
const OBSERVER = `require("node:diagnostics_channel").subscribe("tracing:ringhold:call:error", ({ error }) =>
  require("node:fs").appendFileSync(__dirname + "/errors", new Date().toISOString() + " " + error.message + "\\n"));`;
const CRON =
  'import { createCache } from "ringhold"; await (await createCache()).increment("cron"); process.exit(0);';

class Site {
  readonly app: Application;
  readonly network: HostNetwork;
  readonly #visitors: ApplicationProcess[] = [];

  constructor(context: TestContext, hosts: number) {
    this.app = new Application(context);
    this.app.write("observer.cjs", OBSERVER);
    this.app.write("errors", "");
    this.network = HostNetwork.create(hosts);
    context.onTestFinished(() => this.network.remove());
    for (const [name, text] of Object.entries({ app: WEB_APPLICATION, visitor: VISITOR, cron: CRON }))
      this.app.write(`${name}.js`, text);
  }

  run(host: number, words: readonly string[], variables: Variables = {}): ApplicationProcess {
    const [program, ...args] = [...this.network.launcher(host), ...words];
    const NODE_OPTIONS = `--require ${join(this.app.folder, "observer.cjs")}`;
    return this.app.start(args, { RINGHOLD_SECRET: SECRET, NODE_OPTIONS, ...variables }, program);
  }

  status(host: number): ReturnType<typeof statusAt> {
    return statusAt(`${this.network.address(host)}:7400`, SECRET);
  }

  /** Starts to visit a host, and resolves at its first reply. */
  async visit(host: number): Promise<void> {
    const visitor = this.run(host, [process.execPath, "visitor.js"]);
    this.#visitors.push(visitor);
    await vi.waitUntil(() => visitor.output !== "", PATIENCE);
  }

  /** Waits for a cluster on hosts 1 to 3, stores the keys, and starts the visitors. */
  async fill(): Promise<void> {
    await vi.waitFor(async () => expect((await this.status(1)).verdict).toMatch(/^SAFE/), PATIENCE);
    const cache = await this.#connect(1);
    await cache.setMany(KEYS.map((key) => [key, key] as const)).finally(() => cache.close());
    await Promise.all([1, 2, 3].map((host) => this.visit(host)));
  }

  async expectNoLoss(host: number): Promise<void> {
    const replies = this.#visitors.flatMap(({ output }) => output.trim().split("\n"));
    console.log(`${replies.length} requests`, readFileSync(join(this.app.folder, "errors"), "utf8"));
    const cache = await this.#connect(host);
    expect(await cache.getMany(KEYS).finally(() => cache.close())).toEqual(KEYS);
    expect(replies.filter((reply) => !/^\d+ visits/.test(reply)).length).toBe(0);
    expect(new Set(replies).size).toBe(replies.length);
  }

  #connect(host: number): ReturnType<typeof connect> {
    return connect(this.network.address(host), { secret: SECRET, timeout: 20_000 });
  }
}

describe.runIf(HostNetwork.obstacle() === undefined)(
  "A web application fails no call and loses no key",
  () => {
    test.runIf(existsSync(PM2))(
      "under PM2, through reloads, crashes, scripts and a changed option",
      async (context) => {
        const site = new Site(context, 3);
        const everywhere = <T>(action: (host: number) => Promise<T>): Promise<T[]> =>
          Promise.all([1, 2, 3].map(action));
        const variables = {
          RINGHOLD_JOIN: [1, 2, 3].map((host) => site.network.address(host)).join(),
          // Without these settings, PM2 would contact its vendor's server to check for updates.
          ...{ HOME: site.app.folder, PM2_DISCRETE_MODE: "true", PM2_DISABLE_VERSION_CHECK: "true" },
        };
        const node = async (
          host: number,
          words: readonly string[],
          more: Variables = {},
        ): Promise<string> => {
          const PM2_HOME = join(site.app.folder, `pm2-${host}`);
          const command = site.run(host, [process.execPath, ...words], { ...variables, PM2_HOME, ...more });
          expect(await command.ended, command.output).toBe(0);
          return command.output;
        };
        const workers = () =>
          everywhere(async (host) => (await node(host, [PM2, "pid", "app"])).trim().split("\n"));
        const log = join(site.app.folder, "out.log");
        await everywhere((host) =>
          node(host, [PM2, "start", "app.js", "-i", "4", "--merge-logs", "--output", log]),
        );
        await site.fill();
        const nodes = await vi.waitUntil(() => site.app.hosts().length === 3 && site.app.hosts(), PATIENCE);

        await everywhere((host) => node(host, [PM2, "reload", "app"]));
        for (const [pid] of await workers()) process.kill(Number(pid), "SIGKILL");
        await everywhere((host) => node(host, ["cron.js"]));
        expect(site.app.hosts()).toEqual(nodes);
        await everywhere((host) =>
          node(host, [PM2, "reload", "app", "--update-env"], { RINGHOLD_MEMORY: "64mb" }),
        );

        const changed = { isSafe: true, store: { bytesMax: 64 * 1024 ** 2 }, members: [{}, {}, {}] };
        await everywhere((host) =>
          vi.waitFor(async () => expect(await site.status(host)).toMatchObject(changed), PATIENCE),
        );
        const pids = (await workers()).flat();
        const holders = () => pids.filter((pid) => readFileSync(log, "utf8").includes(`process ${pid} runs`));
        await vi.waitFor(() => expect(holders()).toHaveLength(1), PATIENCE);
        await site.expectNoLoss(1);
      },
    );

    test("in containers without a temp folder, through a deploy and a scale-down to one", async (context) => {
      const site = new Site(context, 6);
      const running = new Map<number, ApplicationProcess>();
      const publish = () =>
        site.app.write(
          "hosts",
          [...running.keys()].map((host) => `${site.network.address(host)} cache.test\n`).join(""),
        );
      const start = (host: number): void => {
        const main = ["sh", "-c", 'mount --bind hosts /etc/hosts && exec "$0" app.js', process.execPath];
        const variables = { RINGHOLD_JOIN: "cache.test", TMPDIR: "/dev/null" };
        running.set(host, site.run(host, ["unshare", "--pid", "--fork", "--mount-proc", ...main], variables));
        publish();
      };
      const stop = async (host: number): Promise<void> => {
        const { pid, ended } = running.get(host)!;
        execFileSync("kill", [execFileSync("pgrep", ["-P", String(pid)], { encoding: "utf8" }).trim()]);
        expect(await ended).toBe(143);
        await site.network.plug(host, false);
        running.delete(host);
        publish();
      };
      publish();
      for (const host of [1, 2, 3]) start(host);
      await site.fill();

      for (const host of [1, 2, 3]) {
        start(host + 3);
        await site.visit(host + 3);
        await stop(host);
      }
      await Promise.all([stop(4), stop(5)]);

      await site.expectNoLoss(6);
      await vi.waitFor(() => expect(running.get(6)?.output).toContain("runs the scheduled jobs"), PATIENCE);
    });
  },
);
