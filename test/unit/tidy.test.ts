// Enforces layering, determinism of the pure layers, and the rules for frequently run code. Each
// rule is also run on a deliberate violation, to prove that it still detects one.

// biome-ignore-all lint/suspicious/noTemplateCurlyInString: planted sources hold templates
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { ROOT } from "../support/ensure-built.ts";
import { readSources } from "../support/source-rules.ts";
import { findImports, scanSource } from "../support/source-text.ts";
import {
  CORE_ROWS,
  checkPackages,
  checkSources,
  checkTests,
  findCycles,
  ORDERED_TREES,
  type PackageManifest,
} from "../support/tidy-rules.ts";

/** Returns the rule violations in a file that consists of a valid header comment and `body`. */
function violationsIn(path: string, body: string): string[] {
  return checkSources(new Map([[path, `// Planted.\n${body}\n`]])).filter((line) => line.startsWith(path));
}

describe("The project", () => {
  const sources = readSources("src", "cluster", "bench");

  test("keeps the layering, the determinism and the habits of its sources", () => {
    expect(sources.size).toBeGreaterThan(30);
    expect(checkSources(sources)).toEqual([]);
  });

  test("has no import cycle", () => {
    const planted = new Map([
      ["src/a.ts", 'import { b } from "./b.ts";'],
      ["src/b.ts", 'import type { A } from "./a.ts";'],
    ]);

    expect(findCycles(sources)).toEqual([]);
    expect(findCycles(planted)).toEqual(["src/a.ts -> src/b.ts -> src/a.ts"]);
  });

  test("leaves no test out", () => {
    const tests = readSources("test");
    // Skip this file, because it quotes the forbidden patterns.
    const others = new Map([...tests].filter(([path]) => path !== "test/unit/tidy.test.ts"));

    expect(others.size).toBeGreaterThan(10);
    expect(checkTests(others)).toEqual([]);
  });

  test("depends on locked, safe versions, and its lockfile names no download address", () => {
    const manifest = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as PackageManifest;
    const lock = readFileSync(join(ROOT, "package-lock.json"), "utf8");

    expect(checkPackages(manifest, lock)).toEqual([]);
  });
});

describe("The layering rule", () => {
  test.each([
    ["src/base/a.ts", "../core/messages/a.ts"],
    ["src/core/a.ts", "../wire/codec.ts"],
    ["src/core/ring/a.ts", "../../io/hashes.ts"],
    ["src/wire/a.ts", "../io/links/link.ts"],
    ["src/io/a.ts", "../server/node.ts"],
    ["src/io/a.ts", "../client/cache.ts"],
    ["src/server/a.ts", "../client/cache.ts"],
    ["src/client/a.ts", "../server/node.ts"],
    ["src/redis/a.ts", "../server/node.ts"],
    ["src/client/a.ts", "../index.ts"],
    ["src/index.ts", "./cli/main.ts"],
    ["src/server/a.ts", "../local/local-cluster.ts"],
    ["src/server/a.ts", "../../test/support/x.ts"],
    ["cluster/a.ts", "../src/cli/main.ts"],
    ["cluster/a.ts", "../bench/load.ts"],
    ["src/elsewhere/a.ts", "../base/ids.ts"],
  ])("refuses that %s imports %s", (path, specifier) => {
    for (const body of [
      `import { x } from "${specifier}";`,
      `import type { X } from '${specifier}';`,
      `import "${specifier}";`,
      `import {\n  x,\n  y,\n} from "${specifier}";`,
      `const x = await import("${specifier}");`,
      `type X = import("${specifier}").X;`,
      `const a = /"/; import { x } from "${specifier}";`,
    ]) {
      expect(violationsIn(path, body).join()).toContain("may not import");
    }
  });

  test.each([
    ["src/core/a.ts", "../base/ids.ts"],
    ["src/wire/a.ts", "../core/messages/a.ts"],
    ["src/server/a.ts", "../io/links/link.ts"],
    ["src/index.ts", "./server/node.ts"],
    ["src/cli/a.ts", "../local/local-cluster.ts"],
    ["src/cli/commands/a.ts", "../../index.ts"],
    ["bench/a.ts", "../src/core/ring/ring.ts"],
  ])("lets %s import %s", (path, specifier) => {
    expect(violationsIn(path, `import { x } from "${specifier}";`)).toEqual([]);
  });

  test.each([
    ["src/core/ring/a.ts", "../membership/membership.ts"],
    ["src/core/ring/a.ts", "../store/store.ts"],
    ["src/core/membership/a.ts", "../ring/ring.ts"],
    ["src/core/store/a.ts", "../cluster/hybrid-clock.ts"],
    ["src/core/read/a.ts", "../write/paxos-proposer.ts"],
    ["src/core/locks/a.ts", "../loading/load-leases.ts"],
    ["src/core/write/a.ts", "../node-core.ts"],
    ["src/core/rebalance/a.ts", "../membership/membership.ts"],
    ["src/core/messages/a.ts", "../cluster/hybrid-clock.ts"],
    ["src/core/messages/a.ts", "../node-core.ts"],
  ])("refuses within core that %s imports %s", (path, specifier) => {
    expect(violationsIn(path, `import type { X } from "${specifier}";`).join()).toContain("may not import");
  });

  test.each([
    ["src/core/write/a.ts", "../ring/ring.ts"],
    ["src/core/write/a.ts", "../store/store.ts"],
    ["src/core/ring/a.ts", "../messages/a.ts"],
    ["src/core/node-core.ts", "./membership/membership.ts"],
    ["src/core/rebalance/a.ts", "../cluster/cluster-view.ts"],
  ])("lets within core %s import %s", (path, specifier) => {
    expect(violationsIn(path, `import type { X } from "${specifier}";`)).toEqual([]);
  });

  test.each([
    ["src/client/core/flow-control/a.ts", "../links/node-link.ts"],
    ["src/client/core/requests/a.ts", "../client-core.ts"],
    ["src/client/core/a.ts", "../driver/waiters.ts"],
    ["src/client/driver/a.ts", "../features/near/near-cache.ts"],
    ["src/client/calls/a.ts", "../cache.ts"],
    ["src/client/features/locks/a.ts", "../loading/options.ts"],
    ["src/client/unlisted/a.ts", "../values/shapes.ts"],
    ["src/client/a.ts", "./unlisted/a.ts"],
  ])("refuses within the client that %s imports %s", (path, specifier) => {
    expect(violationsIn(path, `import type { X } from "${specifier}";`).join()).toContain("may not import");
  });

  test.each([
    ["src/redis/protocol/a.ts", "../session/session.ts"],
    ["src/redis/keyspace/a.ts", "../calls/command-call.ts"],
    ["src/redis/pub-sub/a.ts", "../caching/tracking.ts"],
    ["src/redis/scripts/a.ts", "../commands/strings.ts"],
    ["src/redis/scripts/lua/a.ts", "../../script-worker/sandbox.ts"],
    ["src/redis/commands/a.ts", "../connection/connection.ts"],
    ["src/redis/connection/a.ts", "../redis-server.ts"],
    ["src/redis/a.ts", "./unlisted/a.ts"],
  ])("refuses within the Redis server that %s imports %s", (path, specifier) => {
    expect(violationsIn(path, `import type { X } from "${specifier}";`).join()).toContain("may not import");
  });

  test("refuses imports that cannot be followed", () => {
    expect(violationsIn("src/io/a.ts", "await import(name);").join()).toContain("plain string");
    expect(violationsIn("src/io/a.ts", "await import(`./${name}.ts`);").join()).toContain("plain string");
    expect(violationsIn("src/io/a.ts", 'import { x } from "./b";').join()).toContain("extension");
    expect(violationsIn("src/io/a.ts", 'import { x } from "./b.js";').join()).toContain("extension");
  });
});

describe("The purity rule", () => {
  const impure = [
    "async function f() {}",
    "const f = async () => 1;",
    "const f = async (x) => x;",
    "const f = async x => x;",
    "class A { async get() {} }",
    "class A { async #get() {} }",
    "await x;",
    "for await (const x of y) {}",
    "new Promise(() => {});",
    "function f(): Promise<void> {}",
    "Promise.resolve();",
    "setTimeout(f, 1);",
    "setInterval(f, 1);",
    "setImmediate(f);",
    "clearTimeout(t);",
    "queueMicrotask(f);",
    "Date.now();",
    "new Date();",
    "function f(at: Date) {}",
    "performance.now();",
    "Math.random();",
    "Math . random();",
    "crypto.getRandomValues(a);",
    "console.log(1);",
    "process.env;",
    "globalThis.x;",
    "fetch(url);",
    "a.localeCompare(b);",
    "a.toLocaleString();",
    "new Intl.Collator();",
    "new WeakRef(a);",
    "const text = `now: ${Date.now()}`;",
    "const text = `a ${`b ${process.pid}`}`;",
    'import fs from "node:fs";',
    'import { LRUCache } from "left-pad";',
    'const fs = require("fs");',
  ];

  test.each(impure)("finds %s in base, core, wire and the client's core", (body) => {
    for (const path of [
      "src/base/a.ts",
      "src/core/a.ts",
      "src/core/ring/a.ts",
      "src/wire/a.ts",
      "src/client/core/client-core.ts",
    ]) {
      expect(violationsIn(path, body).join()).toContain("pure code");
    }
  });

  test("finds it in all folders of the client's core, and not in its driver", () => {
    expect(violationsIn("src/client/core/links/b.ts", "Date.now();")).toHaveLength(1);
    expect(violationsIn("src/client/driver/shell.ts", "new WeakRef(a);")).toEqual([]);
    expect(violationsIn("src/io/time/clock.ts", "Date.now();")).toEqual([]);
  });

  test.each([
    "// Date.now() and await\nconst a = 1;",
    "/* process.env\n * Math.random() */\nconst a = 1;",
    'const text = "await Promise.resolve()";',
    "const text = 'new Date()';",
    "const text = `setTimeout`;",
    'const text = "it\\"s process.env";',
    "const pattern = /console.log(Date)/;",
    'const pattern = /["`]/; const text = "Date";',
    "const half = total / 2; const text = 'Date'; const third = total / 3;",
    'const modes = { async: 1, quorum: 2 }; if (mode === "async") f();',
    "interface A { readonly process?: string; await: number }",
    "const a = b.process + c.performance + this.#crypto;",
    "const Update = 1; const asyncMode = 2; const processing = 3;",
    "const text = `${a}Date${b}`;",
  ])("reports no violation for %j in the core", (body) => {
    expect(violationsIn("src/core/a.ts", body)).toEqual([]);
  });

  test("allows the bytes API in wire only", () => {
    expect(violationsIn("src/core/a.ts", "new TextEncoder();")).toHaveLength(1);
    expect(violationsIn("src/base/a.ts", "Buffer.from(a);")).toHaveLength(1);
    expect(violationsIn("src/wire/a.ts", "new TextEncoder();")).toEqual([]);
  });

  test("allows each pure layer its own packages only", () => {
    expect(violationsIn("src/core/store/a.ts", 'import { LRUCache } from "lru-cache";')).toHaveLength(1);
    expect(violationsIn("src/wire/a.ts", 'import { pack } from "msgpackr";')).toEqual([]);
    expect(violationsIn("src/base/a.ts", 'import { LRUCache } from "lru-cache";')).toHaveLength(1);
    expect(violationsIn("src/core/a.ts", 'import { pack } from "msgpackr";')).toHaveLength(1);
  });

  test.each(["Math.log(2);", "Math.sqrt(2);", "Math.pow(2, 3);", "const a = 2 ** 3;", "Math.round(1.5);"])(
    "finds %s in the ring, where members must agree",
    (body) => {
      expect(violationsIn("src/core/ring/a.ts", body)).toHaveLength(1);
      expect(violationsIn("src/core/membership/a.ts", body)).toEqual([]);
    },
  );
});

test("src/README.md lists the core's folders in the order of their imports", () => {
  const page = readFileSync("src/README.md", "utf8");
  const table = /lowest first(.*?)\n\n/s.exec(page)?.[1] ?? "";
  const listed = [...table.matchAll(/`(\w+)`/g)].map(([, folder]) => folder!);
  const folders = readdirSync("src/core").filter((name) => !name.endsWith(".ts"));

  expect([...listed].sort()).toEqual(folders.sort());
  expect(listed).toEqual([
    "messages",
    "shared",
    ...CORE_ROWS.flat().filter((part) => folders.includes(part)),
  ]);
});

test("src/README.md lists the client's folders in the order of their imports", () => {
  const table =
    /`src\/client`, lowest first(.*?)\n\n/s.exec(readFileSync("src/README.md", "utf8"))?.[1] ?? "";
  const listed = [...table.matchAll(/^\| `([\w/-]+)` /gm)].map(([, folder]) => folder);
  const folders = ORDERED_TREES.client!.flat().map((part) => part.replace(/^features.*/, "features"));

  expect(listed).toEqual([...new Set(folders)].filter((folder) => folder !== ""));
});

test("src/README.md lists the Redis server's folders in the order of their imports", () => {
  const table = /`src\/redis`, lowest first(.*?)\n\n/s.exec(readFileSync("src/README.md", "utf8"))?.[1] ?? "";
  const listed = [...table.matchAll(/`([\w-]+)`/g)].map(([, folder]) => folder!);

  expect(listed).toEqual(ORDERED_TREES.redis!.flat().filter((folder) => folder !== ""));
  expect([...listed, "redis-server.ts"].sort()).toEqual(readdirSync("src/redis").sort());
});

describe("The rule on timers and clocks", () => {
  test.each([
    "setTimeout(f, 1);",
    "const timer = setInterval(f, 1);",
    'import { setTimeout } from "../io/time/real-timers.ts";\nsetImmediate(f);',
    "queueMicrotask(f);",
    'import { setTimeout } from "node:timers";',
    'import { setTimeout as sleep } from "node:timers/promises";',
    "const now = Date.now();",
    "const now = new Date();",
    "performance.now();",
    "process.nextTick(f);",
  ])("finds %s, which a test may have replaced", (body) => {
    expect(violationsIn("src/server/a.ts", body)).toHaveLength(1);
  });

  test.each([
    'import { clearTimeout, setTimeout } from "../io/time/real-timers.ts";\nclearTimeout(setTimeout(f, 1));',
    "socket.setTimeout(100);",
    "const date = new Date(entry.expiresAt);",
    "const signal = AbortSignal.timeout(100);",
  ])("reports no violation for %j in the server", (body) => {
    expect(violationsIn("src/server/a.ts", body)).toEqual([]);
  });

  test("reports no violation for a global timer or clock in a benchmark", () => {
    expect(violationsIn("bench/a.ts", "setTimeout(f, Date.now());")).toEqual([]);
  });
});

describe("The rules on frequently run code and on tests", () => {
  test.each([
    ["class A { get #b() { return 1; } }", "private getter"],
    ["const a = text.charCodeAt(0);", "code-units.ts"],
    ["const a = text.codePointAt(0);", "code-units.ts"],
  ])("find %s", (body, what) => {
    expect(violationsIn("src/io/a.ts", body).join()).toContain(what);
  });

  test("find an array with holes in the client", () => {
    expect(violationsIn("src/client/a.ts", "const a = new Array<string>(count);")).toHaveLength(1);
    expect(violationsIn("src/client/a.ts", 'const a = new Array<string>(count).fill("");')).toEqual([]);
  });

  test("find tests that are left out", () => {
    const found = (body: string) => checkTests(new Map([["test/a.test.ts", body]])).length;

    for (const body of [
      "test.only('a', f);",
      "describe.skip('a', f);",
      "it.only.each([1])('a', f);",
      "test.concurrent.skip('a', f);",
    ]) {
      expect(found(body)).toBe(1);
    }
    expect(found("test('calls .only and test.skip', () => { list.skip(1); });")).toBe(0);
  });

  test("find a replaced module in a file that shares its modules", () => {
    const found = (path: string) => checkTests(new Map([[path, 'vi.mock("node:fs");']])).length;

    expect(found("test/unit/a.test.ts")).toBe(1);
    expect(found("test/unit/a.mocked.test.ts")).toBe(0);
  });

  test("report the file and line of a violation", () => {
    expect(violationsIn("src/core/a.ts", "\nconst a = 1;\nDate.now();")).toEqual([
      "src/core/a.ts:4: pure code reads a clock: Date",
    ]);
  });
});

describe("The rules on packages", () => {
  const manifest = { dependencies: { ws: "8.21.0", msgpackr: "2.1.3" } };
  const lockOf = (versions: Record<string, string>) =>
    JSON.stringify({
      packages: Object.fromEntries(
        Object.entries(versions).map(([path, version]) => [`node_modules/${path}`, { version }]),
      ),
    });
  const good = { ws: "8.21.0", msgpackr: "2.1.3" };

  test("accept exact versions that the lockfile has too", () => {
    expect(checkPackages(manifest, lockOf(good))).toEqual([]);
    expect(checkPackages({ dependencies: { ws: "9.0.0" } }, lockOf({ ...good, ws: "9.0.0" }))).toEqual([]);
  });

  test("accept a range from the locked version, for a runtime dependency only", () => {
    expect(checkPackages({ dependencies: { ws: "~8.21.0" } }, lockOf(good))).toEqual([]);
    expect(checkPackages({ devDependencies: { ws: "~8.21.0" } }, lockOf(good))).toHaveLength(1);
  });

  test.each(["~8.20.0", "^8.21.0", "8.x", "*", "latest", ">=8.21.0"])("refuse the version %s", (version) => {
    expect(checkPackages({ dependencies: { ws: version } }, lockOf(good))).toHaveLength(1);
  });

  test("refuse old versions of what reads hostile bytes, copies of other packages included", () => {
    expect(checkPackages({}, lockOf({ ...good, ws: "8.20.9" }))).toHaveLength(1);
    expect(checkPackages({}, lockOf({ ...good, msgpackr: "2.1.2" }))).toHaveLength(1);
    expect(checkPackages({}, lockOf({ ...good, "other/node_modules/ws": "7.5.0" }))).toHaveLength(1);
    expect(checkPackages({}, lockOf({ ws: "8.21.0" }))).toHaveLength(1);
  });

  test("refuse a lockfile that differs from the manifest or names addresses", () => {
    expect(checkPackages(manifest, lockOf({ ...good, ws: "8.22.0" }))).toHaveLength(1);
    expect(
      checkPackages(manifest, lockOf(good).replace('"version"', '"resolved":"https://x/","version"')),
    ).toHaveLength(1);
  });
});

describe("scanSource", () => {
  test("keeps offsets and lines", () => {
    const text = 'a // b\n"c\\"d" + `e${f("g")}h` / /i"/.x;\n';
    const { code, withoutComments } = scanSource(text);

    expect(code).toBe('a     \n"    " + ` ${f(" ")} ` / /  /.x;\n');
    expect(withoutComments).toBe(text.replace("// b", "    "));
  });

  test("finds every form of import at its place", () => {
    const text =
      'import a from "a";\nimport "b";\nexport * from \'c\';\nimport("d");\nimport(e);\nconst f = "from \'g\'";\n';

    expect(findImports(scanSource(text)).map(({ specifier }) => specifier)).toEqual([
      "a",
      "b",
      "c",
      "d",
      undefined,
    ]);
  });
});
