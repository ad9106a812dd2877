// The package as users get it: packed, installed in an empty folder, and used from every kind of program that
// can name it.

import { execFile } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { closedAddress } from "../support/closed-address.ts";
import { ROOT } from "../support/ensure-built.ts";

const run = promisify(execFile);
const BIN = join(ROOT, "node_modules");

let folder: string;
let packed: readonly string[];
/** Where no node is. */
let closed: string;

beforeAll(async () => {
  closed = await closedAddress();
  folder = mkdtempSync(join(tmpdir(), "ringhold-package-"));
  // It is built already; `prepare` would take it away from other tests for a while.
  const { stdout } = await run("npm", ["pack", "--ignore-scripts", "--json", "--pack-destination", folder], {
    cwd: ROOT,
  });
  const [{ filename, files }] = JSON.parse(stdout.slice(stdout.indexOf("[\n"))) as [
    { filename: string; files: readonly { path: string }[] },
  ];
  packed = files.map(({ path }) => path);
  writeFileSync(join(folder, "package.json"), "{}");
  const flags = ["--prefer-offline", "--no-audit", "--no-fund"];
  await run("npm", ["install", ...flags, `./${filename}`], { cwd: folder });
});
afterAll(() => {
  rmSync(folder, { recursive: true });
});

/** What a program prints that is run in the folder of the installed package. */
async function output(program: string, ...args: string[]): Promise<string> {
  const { stdout } = await run(program, args, { cwd: folder, env: { ...process.env, CLOSED: closed } });
  return stdout.trim();
}

function file(name: string, text: string): string {
  writeFileSync(join(folder, name), text);
  return name;
}

const USE = `
async function use() {
  const options = { listen: "127.0.0.1:0", redis: "127.0.0.1:0", memory: "16mb", logLevel: "silent" };
  const node = await startNode(options);
  const cache = await connect(node.url);
  await cache.set("greeting", { text: "hello" });
  const value = await cache.get("greeting");
  const redis = (await import("node:net")).connect(node.redisAddress.split(":")[1], "127.0.0.1");
  redis.write('EVAL "return 6 * 7" 0\\r\\n');
  const [answer] = await (await import("node:events")).once(redis, "data");
  redis.destroy();
  await cache.close();
  await node.stop();
  const refused = await connect(process.env.CLOSED, { connectTimeout: 50 }).catch((error) => error);
  console.log(JSON.stringify(value), String(answer).trim(), refused instanceof CacheError, refused.code);
}
use();
`;
const USED = '{"text":"hello"} :42 true ERR_UNREACHABLE';
const IMPORT = `import { CacheError, connect, startNode } from "ringhold";\n`;

describe("The installed package", () => {
  test("holds what runs and nothing of our tools", () => {
    expect(packed.filter((path) => !/^(dist|docs)\//.test(path)).sort()).toEqual([
      "CHANGELOG.md",
      "LICENSE",
      "README.md",
      "package.json",
    ]);
    expect(packed.filter((path) => /attack|chaos|\.map$/.test(path))).toEqual([]);
    expect(packed).toContain("dist/LICENSES");
  });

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

  test.each([
    ["esm", "mjs"],
    ["cjs", "cjs"],
  ])("works bundled into an application as %s", async (format, extension) => {
    const bundle = `bundle.${extension}`;
    const flags = [
      "--bundle",
      "--platform=node",
      `--format=${format}`,
      `--outfile=${bundle}`,
      "--log-level=error",
    ];
    await output(join(BIN, ".bin", "esbuild"), file("app.js", `${IMPORT}${USE}`), ...flags);

    expect(await output(process.execPath, bundle)).toBe(USED);
  });

  test("has its adapters for import and require", async () => {
    const names = packed.flatMap((path) => /^dist\/src\/adapters\/(.*)\.cjs$/.exec(path)?.[1] ?? []);
    // Those whose libraries are not installed here.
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

  /** With every type that 0.1.0 could name. */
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
`;

  test.each([
    ["an ES module", "a.mts", ["--module", "nodenext"]],
    ["CommonJS", "b.cts", ["--module", "nodenext"]],
    ["a bundled application", "c.ts", ["--module", "esnext", "--moduleResolution", "bundler"]],
    // As `moduleResolution: node` of older compilers does: it reads `main` and `types`, and no `exports`.
    [
      "CommonJS in the old resolution",
      "d.ts",
      ["--module", "commonjs", "--resolvePackageJsonExports", "false"],
    ],
  ])("has its types in TypeScript for %s", async (_kind, name, flags) => {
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

    expect(await output(process.execPath, ...compile, file(name, typed))).toBe("");
  });
});
