// Builds a Next.js application and runs it on two servers. Each server must find what the other cached, and a
// tag revalidated on one must be revalidated on both. The configuration comes from the manual, and the
// cluster requires a secret.
//
// @module-tag soak

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { connect } from "ringhold";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { downUrl, libraries, manual } from "./support.mjs";

const run = promisify(execFile);
const app = join(libraries, ".next-app");
const next = join(libraries, "node_modules/next/dist/bin/next");
const { version } = JSON.parse(readFileSync(join(libraries, "node_modules/next/package.json"), "utf8"));
const isNext15 = version.startsWith("15.");
const secret = "the secret of the cluster for Next.js";
const PATHS = ["/", "/live", "/remote", "/fetched"];
const BUILD_ONLY = ["/build-only", "/build-only/throws", "/build-only/missing"];
const undo = [];
afterAll(async () => {
  for (const step of undo.reverse()) await step();
}, 60_000);

async function listen(server) {
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  return server.address().port;
}

async function freePort() {
  const server = createServer();
  const port = await listen(server);
  server.close();
  await once(server, "close");
  return port;
}

/** Starts a cluster of three nodes that require a secret, and returns its URL. */
async function startCluster() {
  const state = mkdtempSync(join(tmpdir(), "ringhold-next-"));
  const main = join(import.meta.dirname, "../../../dist/src/cli/main.js");
  const env = { PATH: process.env.PATH, RINGHOLD_SECRET: secret, RINGHOLD_STATE: state };
  const cluster = (...args) => run(process.execPath, [main, "cluster", ...args], { env });
  undo.push(() => rmSync(state, { recursive: true }));
  const { stdout } = await cluster("start", "--nodes", "3", "--port", "0", "--detach", "--json");
  undo.push(() => cluster("stop"));
  return /ringhold:\/\/[\d.:,]+/.exec(stdout)[0];
}

/** Copies the application next to the libraries under test, and adds the files that the manual shows. */
function writeApp() {
  rmSync(app, { recursive: true, force: true });
  cpSync(join(import.meta.dirname, "next-app"), app, { recursive: true });
  for (const [, text, name] of manual.matchAll(/^```js\n(\/\/ ([\w.-]+\.mjs).*?)^```$/gms)) {
    writeFileSync(join(app, name === "next.config.mjs" ? "manual.config.mjs" : name), text);
  }
  if (!isNext15) return;
  appendFileSync(join(app, "app/listed/[slug]/page.js"), "export const dynamicParams = false;\n");
  // Next.js 15 has the same functions under other names.
  const stamps = join(app, "app/stamp.js");
  writeFileSync(stamps, readFileSync(stamps, "utf8").replaceAll(/cache(Life|Tag)/g, "unstable_$&"));
}

/** Serves the built application. */
async function serve(env) {
  const port = await freePort();
  const args = [next, "start", "--port", String(port), "--hostname", "127.0.0.1"];
  const server = spawn(process.execPath, args, { cwd: app, env, stdio: ["ignore", "pipe", "inherit"] });
  undo.push(async () => {
    server.kill();
    await once(server, "exit");
  });
  for await (const text of server.stdout) if (String(text).includes("Ready")) break;
  return `http://127.0.0.1:${port}`;
}

const stampIn = (html) => /stamp (?:<!-- -->)?([\w-]+)/.exec(html)?.[1];
const stampAt = async (url) => stampIn(await (await fetch(url)).text());

describe("Next.js", () => {
  let cache;
  let one;
  let two;
  let env;
  let fetched = 0;

  beforeAll(async () => {
    const url = await startCluster();
    cache = await connect(url, { secret });
    undo.push(() => cache.close());
    const source = createServer((_request, response) => response.end(`fetched-${++fetched}`));
    env = {
      ...process.env,
      ...{ NODE_ENV: "production", NEXT_TELEMETRY_DISABLED: "1", RINGHOLD_URL: url, RINGHOLD_SECRET: secret },
      SOURCE_URL: `http://127.0.0.1:${await listen(source)}/`,
    };
    undo.push(() => source.close());
    writeApp();
    await run(process.execPath, [next, "build"], { cwd: app, env: { ...env, RENDERED_BY: "build" } });
    [one, two] = [await serve(env), await serve(env)];
    // Wait until both servers use the cluster. Until it has connected, a server renders its own copy.
    await vi.waitFor(async () => {
      const [first, second] = [await stampAt(`${one}/live`), await stampAt(`${two}/live`)];
      expect(first).toBe(second);
    }, 30_000);
  }, 300_000);

  const settled = (server) =>
    vi.waitFor(async () => expect(await (await fetch(`${server}/revalidate`)).json()).toBe(0), 10_000);

  /** Resolves once the cluster has the revalidation, and no earlier write is in flight at either server. */
  const revalidate = async (server, profile, path) => {
    await Promise.all([one, two].map(settled));
    const body = JSON.stringify({ profile, path });
    const response = await fetch(`${server}/revalidate`, { method: "POST", body });
    expect(response.status).toBe(200);
    await settled(server);
  };

  test("serves a page with tags as built until invalidateTags", async () => {
    const built = stampIn(readFileSync(join(app, ".next/server/app/index.html"), "utf8"));
    expect([await stampAt(one), await stampAt(two)]).toEqual([built, built]);
    expect(Number(readFileSync(join(app, ".next/server/app/ringhold-built.txt"), "utf8"))).toBeGreaterThan(0);

    await cache.invalidateTags("stamp");

    expect(await stampAt(two)).not.toBe(built);
  });

  test("serves a page as built until it is revalidated, and not again after an eviction", async () => {
    expect(await stampAt(`${one}/built`)).toBe("build");

    await revalidate(one, undefined, "/built");
    expect(await stampAt(`${two}/built`)).toBe("server");
    await vi.waitFor(async () => expect(await cache.view("next:replaced:").size()).toBe(2), 10_000);
    for (const prefix of ["next:page:", "next:tag:"]) await cache.view(prefix).clear();

    expect(await stampAt(`${one}/built`)).toBe("server");
  });

  test.skipIf(isNext15).each([
    ["a local cache", async () => ""],
    ["RINGHOLD_JOIN", async () => `127.0.0.1:${await freePort()}`],
  ])("shares entries between servers with %s", async (_mode, seeds) => {
    const own = {
      ...env,
      RINGHOLD_URL: "",
      RINGHOLD_JOIN: await seeds(),
      RINGHOLD_CLUSTER: `next-${process.pid}`,
    };
    const [first, second] = await Promise.all([serve(own), serve(own)]);

    const stamp = await stampAt(`${first}/live`);
    await settled(first);

    expect(stamp).toBeDefined();
    expect(await stampAt(`${second}/live`)).toBe(stamp);
  });

  test.each(PATHS)("%s is the same at all servers, until its tag is revalidated", async (path) => {
    const before = await stampAt(one + path);
    expect(before).toBeDefined();
    expect(await stampAt(two + path)).toBe(before);

    await revalidate(one, { expire: 0 });

    const after = await stampAt(two + path);
    expect(after).toBeDefined();
    expect(after).not.toBe(before);
    expect(await stampAt(one + path)).toBe(after);
  });

  // Next.js 15 has no profiles for revalidateTag.
  test.skipIf(isNext15).each(PATHS)("%s is served once more while it is renewed", async (path) => {
    await revalidate(one, { expire: 0 });
    const before = await stampAt(one + path);

    await revalidate(one, "max");

    expect(await stampAt(two + path)).toBe(before);
    await vi.waitFor(async () => expect(await stampAt(two + path)).not.toBe(before), 10_000);
  });

  test.each(PATHS)("%s is revalidated by its path", async (path) => {
    const before = await stampAt(one + path);

    await revalidate(one, undefined, path);

    expect(await stampAt(two + path)).not.toBe(before);
  });

  test("invalidateTags outside Next.js removes the entries with that tag", async () => {
    const before = await stampAt(`${one}/live`);

    await cache.invalidateTags("stamp");

    expect(await stampAt(`${two}/live`)).not.toBe(before);
  });

  test.each([
    ["is down", downUrl],
    ["has been emptied", () => cache.clear().then(() => env.RINGHOLD_URL)],
  ])(
    "a restarted server renders a revalidated page again, and fails none, when the cache %s",
    async (_, urlOf) => {
      const server = await serve({ ...env, RINGHOLD_URL: await urlOf() });

      for (let time = 0; time < 2; time++) {
        expect(await stampAt(`${server}/built`)).toBe("server");
        for (const path of BUILD_ONLY) expect(await stampAt(server + path), path).toBe("build");
        expect(await stampAt(`${server}/listed/one`)).toBeDefined();
        await settled(server);
      }
    },
  );

  test.each([
    ["is down", downUrl, false],
    ["has been emptied", () => cache.clear().then(() => env.RINGHOLD_URL), true],
  ])(
    "a new container renders a page with tags, and fails no static page, when the cache %s",
    async (_, urlOf, isUp) => {
      rmSync(join(app, ".next/server/ringhold-replaced.txt"), { force: true });
      const built = stampIn(readFileSync(join(app, ".next/server/app/index.html"), "utf8"));
      const server = await serve({ ...env, RINGHOLD_URL: await urlOf() });

      for (let time = 0; time < 2; time++) {
        expect([undefined, built]).not.toContain(await stampAt(server));
        expect(await stampAt(`${server}/listed/one`)).toBeDefined();
        for (const path of BUILD_ONLY) expect(await stampAt(server + path), path).toBe("build");
        await settled(server);
      }
      if (isUp) await vi.waitFor(async () => expect(await stampAt(`${server}/built`)).toBe("server"), 30_000);
    },
  );
});
