// Tests the package as users get it: packed, installed in an empty folder, and loaded in every supported way.
// @module-tag posix

import { execFile } from "node:child_process";
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Application, newAddresses } from "../../../support/application.ts";
import { closedAddress } from "../../../support/closed-address.ts";
import { ROOT } from "../../../support/ensure-built.ts";
import { pack } from "./pack.ts";

const run = promisify(execFile);
const BIN = join(ROOT, "node_modules");

let folder: string;
const elsewhere = mkdtempSync(join(tmpdir(), "ringhold-bundles-"));
let packed: readonly string[];
/** An address on which no node listens. */
let closed: string;

beforeAll(async () => {
  closed = await closedAddress();
  folder = mkdtempSync(join(tmpdir(), "ringhold-package-"));
  const { tarball, paths } = await pack(folder);
  packed = paths;
  writeFileSync(join(folder, "package.json"), "{}");
  const flags = ["--prefer-offline", "--no-audit", "--no-fund"];
  await run("npm", ["install", ...flags, tarball], { cwd: folder });
  // A second copy. TypeScript would merge it with the first if both had one version.
  cpSync(join(folder, "node_modules", "ringhold"), join(folder, "node_modules", "other"), {
    recursive: true,
  });
  const manifest = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
  file(
    "node_modules/other/package.json",
    JSON.stringify({ ...manifest, version: "99.0.0", dependencies: {} }),
  );
});
afterAll(() => {
  for (const path of [folder, elsewhere]) rmSync(path, { recursive: true });
});

/** Runs a program in the folder where the package is installed, and returns its output. */
async function output(program: string, ...args: string[]): Promise<string> {
  const { stdout } = await run(program, args, { cwd: folder, env: { ...process.env, CLOSED: closed } });
  return stdout.trim();
}

function file(name: string, text: string): string {
  writeFileSync(join(folder, name), text);
  return name;
}

/** Bundles a program into a folder from which no `node_modules` is found. Resolves to the bundle's path. */
async function bundle(text: string, format: string, ...more: string[]): Promise<string> {
  const path = join(elsewhere, `bundle.${format === "esm" ? "mjs" : "cjs"}`);
  const flags = [
    "--bundle",
    "--platform=node",
    `--format=${format}`,
    `--outfile=${path}`,
    "--log-level=error",
  ];
  await output(join(BIN, ".bin", "esbuild"), file("app.js", text), ...flags, ...more);
  return path;
}

/** The size limit of a client-only bundle, with a little headroom. Server code would add over a megabyte. */
const CLIENT_BYTES_MAX = 510_000;

const SAME_CLASSES = `Promise.all([import("ringhold"), import("ringhold/client"), import("ringhold/keyv")]).then(
  ([all, client, keyv]) => console.log(
    new Set([all, client, require("ringhold"), require("ringhold/client")].map((one) => one.CacheError)).size === 1 &&
    keyv.KeyvRinghold === require("ringhold/keyv").KeyvRinghold,
  ),
);`;

const USE = `
async function use() {
  const options = { listen: "127.0.0.1:0", redis: "127.0.0.1:0", memory: "16mb", logLevel: "silent" };
  const node = await startNode(options);
  const cache = await connect(node.url, { timeout: 20000 });
  await cache.set("greeting", { text: "hello" });
  const value = await cache.get("greeting");
  const redis = (await import("node:net")).connect(node.redisAddress.split(":")[1], "127.0.0.1");
  redis.write('EVAL "return 6 * 7" 0\\r\\n');
  const [answer] = await (await import("node:events")).once(redis, "data");
  redis.destroy();
  await cache.close();
  const [{ build }] = node.status().members;
  await node.stop();
  const refused = await connect(process.env.CLOSED, { connectTimeout: 50 }).catch((error) => error);
  console.log(JSON.stringify(value), String(answer).trim(), refused instanceof CacheError, refused.code, build.split("+")[0]);
}
use();
`;
const { version } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as { version: string };
const USED = `{"text":"hello"} :42 true ERR_UNREACHABLE ${version}`;
const IMPORT = `import { CacheError, connect, startNode } from "ringhold";\n`;

describe("The installed package", () => {
  test("holds what runs and nothing of our tools", () => {
    expect(packed.filter((path) => !/^(dist|src|docs|cluster\/deploy)\//.test(path)).sort()).toEqual([
      "CHANGELOG.md",
      "LICENSE",
      "README.md",
      "package.json",
    ]);
    expect(packed.filter((path) => /attack|chaos/.test(path))).toEqual([]);
    expect(packed).toContain("dist/LICENSES");
  });

  test("has dependencies that npm lists, and no copy of them where Node.js loads its code", async () => {
    const listed = await output("npm", "ls", "ws", "pino", "commander");
    // The build writes the path of each source file above its code.
    const hasCopy = (path: string) =>
      /^\/\/ .*node_modules\//m.test(readFileSync(join(folder, "node_modules", "ringhold", path), "utf8"));
    const builds = packed.filter((path) => /\.c?js$/.test(path) && path.startsWith("dist/") && hasCopy(path));

    expect(listed.match(/ (ws|pino|commander)@/g)).toHaveLength(3);
    expect(new Set(builds.map((path) => path.split("/")[1]))).toEqual(new Set(["self-contained"]));
  });

  test.each([
    ["for Node.js", []],
    ["for bundlers", ["--conditions=module"]],
  ])("points to the line of its source in a stack trace of the build %s", async (_build, flags) => {
    const fail = `${IMPORT}await connect("a:1", { timeout: -1 }).catch(({ stack }) => console.log(stack));`;

    const stack = await output(process.execPath, "--enable-source-maps", ...flags, file("stack.mjs", fail));

    const [, path, line] = /\((.*ringhold.src.*\.ts):(\d+):/.exec(stack)!;
    expect(readFileSync(path!, "utf8").split("\n")[Number(line) - 1]).toContain("new CacheError(");
  });

  test("installs no @types package, which TypeScript 5 would compile with the application", () => {
    expect(existsSync(join(folder, "node_modules", "@types"))).toBe(false);
  });

  test("gives import and require the same classes, and loads no dependency of the server", async () => {
    const compare = `${SAME_CLASSES}
      console.log(Object.keys(require.cache).some((path) => /node_modules.(pino|commander)/.test(path)));`;

    expect(await output(process.execPath, file("same.cjs", compare))).toBe("false\ntrue");
  });

  test("accepts the errors, collections and loaded() of another copy", async () => {
    const mix = `${IMPORT}import * as other from "other";
      const node = await startNode({ listen: "127.0.0.1:0", memory: "16mb" });
      const [cache, second] = await Promise.all([connect, other.connect].map((open) => open(node.url, { timeout: 20000 })));
      const value = await cache.getOrSet("key", () => other.loaded("value", { ttl: "1h" }));
      await cache.hash("hash").set("field", 7);
      await second.set("copy", await cache.get("hash"));
      const error = await second.get(1).catch((error) => error);
      console.log(value, (await cache.getEntry("key")).expiresAt > 0, await cache.hash("copy").get("field"));
      console.log(error instanceof CacheError, error instanceof class extends CacheError {}, new Error() instanceof CacheError);
      await Promise.all([cache.close(), second.close(), node.stop()]);`;

    expect(await output(process.execPath, file("mix.mjs", mix))).toBe("value true 7\ntrue false false");
  });

  test("gives import and require the same classes in a bundle", async () => {
    expect(await output(process.execPath, await bundle(SAME_CLASSES, "cjs"))).toBe("true");
  });

  test.each([
    ["import", 'import { connect } from "ringhold";'],
    ["require", 'const { connect } = require("ringhold/client");'],
  ])("bundles a client without the server, by %s", async (_kind, text) => {
    const path = await bundle(`${text} console.log(connect);`, "cjs", "--minify");

    expect(readFileSync(path).length).toBeLessThan(CLIENT_BYTES_MAX);
  });

  test("holds the core's source once for Node.js and once for bundlers", () => {
    const hasCore = (path: string) =>
      readFileSync(join(folder, "node_modules", "ringhold", path), "utf8").includes(
        "// src/core/node-core.ts\n",
      );

    expect(
      packed
        .filter((path) => path.startsWith("dist/") && hasCore(path))
        .map((path) => path.split("/")[1])
        .sort(),
    ).toEqual(["self-contained", "src"]);
  });

  test("serves the dashboard from the background node after the installation was deleted", {
    tags: "linux",
  }, async (context) => {
    const app = new Application(context);
    const modules = join(app.folder, "node_modules");
    rmSync(modules, { recursive: true });
    cpSync(join(folder, "node_modules"), modules, { recursive: true });
    const [address] = await newAddresses(1);
    await app.repl({ RINGHOLD_JOIN: address!, RINGHOLD_LISTEN: address! });

    rmSync(modules, { recursive: true });

    expect(app.hosts()).toHaveLength(1);
    expect((await fetch(`http://${address}/`)).status).toBe(200);
  });

  test.for(["local", "joined"])(
    "warns with the cause when a %s cache's background node cannot load",
    async (kind, context) => {
      const app = new Application(context);
      const modules = join(app.folder, "node_modules");
      rmSync(modules, { recursive: true });
      cpSync(join(folder, "node_modules"), modules, { recursive: true });
      app.write("node_modules/ringhold/dist/src/parts/local-cache.cjs", 'require("absent");');

      const repl = await app.repl({ RINGHOLD_JOIN: kind === "local" ? "" : (await newAddresses(1)).join() });

      expect(await repl.run('cache.increment("runs")')).toBe(1);
      expect(repl.output).toContain("no background node (Error: Cannot find module 'absent')");
    },
  );

  test("is a command", async () => {
    const ringhold = join(folder, "node_modules", ".bin", "ringhold");

    expect(await output(ringhold, "--version")).toMatch(/^\d+\.\d+\.\d+$/);
    expect(
      JSON.parse(
        await output(
          ringhold,
          "bench",
          "load",
          "--nodes",
          "1",
          "--keys",
          "10",
          "--seconds",
          "0.2",
          "--warmup",
          "0",
          "--json",
        ),
      ),
    ).toMatchObject({ measurement: { wrong: 0 } });
  });

  test.each([
    ["an ES module", "use.mjs", `${IMPORT}${USE}`],
    ["CommonJS", "use.cjs", `const { CacheError, connect, startNode } = require("ringhold");\n${USE}`],
  ])("works in %s", async (_kind, name, text) => {
    expect(await output(process.execPath, file(name, text))).toBe(USED);
  });

  test.each(["esm", "cjs"])("works bundled into an application as %s", async (format) => {
    expect(await output(process.execPath, await bundle(`${IMPORT}${USE}`, format))).toBe(USED);
  });

  test("has its adapters for import and require", async () => {
    const names = packed.flatMap((path) => /^dist\/src\/adapters\/(.*)\.cjs$/.exec(path)?.[1] ?? []);
    // Skip the adapters whose libraries are not installed here.
    const others = names.filter((name) => !["express-session", "opentelemetry"].includes(name));
    const load = `
      for (const name of ${JSON.stringify(others)}) {
        const required = Object.keys(require("ringhold/" + name));
        import("ringhold/" + name).then((imported) => console.log(required.every((one) => one in imported)));
      }`;

    expect(others).toContain("keyv");
    expect(await output(process.execPath, file("adapters.cjs", load))).toBe(
      others.map(() => true).join("\n"),
    );
  });

  /** A program that imports every type that release 0.1.0 exported. */
  const typed = `${IMPORT}import { KeyvRinghold } from "ringhold/keyv";
import type {
  Applied, ErrorCode, ErrorDetails, CallOptions, IncrementOptions, KeysOptions, ManyEntry, ReadOptions,
  SetManyOptions, SetOptions, Ttl, WriteOptions, Cache, CacheEntry, ClusterMember, ClusterTopology,
  KeyLocation, ManyEntries, ReadFrom, CacheOptions, ClientSecret, ConnectTarget, NodeEvent, Liveness,
  ReadMode, RingState, WriteMode, MemberStatus, NodeStatus, EmbeddedNode, TlsOptions, NodeOptions,
  NodeTls, NodeTlsFiles,
} from "ringhold";
export const options: CacheOptions & Pick<NodeOptions, "listen"> = { timeout: 100, listen: "127.0.0.1:0" };
export async function use(node: EmbeddedNode): Promise<string | undefined> {
  const cache: Cache = await connect(node.url, { timeout: 1 });
  // @ts-expect-error a key is a text
  await cache.get(1);
  if (options.timeout === 0) throw new CacheError("ERR_CLOSED", "closed");
  // @ts-expect-error it takes the cache
  new KeyvRinghold("greeting");
  return cache.get<string>("greeting");
}
export { startNode };
export const ofOtherCopy: Pick<typeof import("other"), "connect" | "startNode"> = { connect, startNode };
`;

  test.each([
    ["an ES module and CommonJS", ["a.mts", "b.cts"], ["--module", "nodenext"]],
    ["a bundled application", ["c.ts"], ["--module", "esnext", "--moduleResolution", "bundler"]],
    // Imitates `moduleResolution: node` of older compilers, which reads `main` and `types`, not `exports`.
    [
      "CommonJS in the old resolution",
      ["d.ts"],
      ["--module", "commonjs", "--resolvePackageJsonExports", "false"],
    ],
  ])("has its types in TypeScript for %s", async (_kind, names, flags) => {
    const types = [
      "--types",
      "node",
      "--typeRoots",
      join(BIN, "@types"),
      "--lib",
      "es2023,esnext.disposable",
    ];
    const compile = [
      join(BIN, "typescript", "bin", "tsc"),
      "--noEmit",
      "--strict",
      "--target",
      "es2022",
      ...types,
      ...flags,
    ];

    expect(await output(process.execPath, ...compile, ...names.map((name) => file(name, typed)))).toBe("");
  });
});
