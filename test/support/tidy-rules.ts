// The project's rules on layers, determinism and frequently run code, as functions from source texts to
// violations. `tidy.test.ts` applies them to the project, and to deliberate violations. Rules of style are in
// test/style.

import { posix } from "node:path";
import { applyRules, at, type File, findAll, isAdapter, type Rule, type Sources } from "./source-rules.ts";
import { findImports, scanSource } from "./source-text.ts";

/** What each layer may import. Imports go one way, and server and client never import each other. */
const LAYERS: Readonly<Record<string, readonly string[]>> = {
  base: [],
  core: ["base"],
  wire: ["base", "core"],
  io: ["base", "core", "wire"],
  // Snapshots: formats and files.
  disk: ["base", "core", "io"],
  // The browser dashboard, and the data that nodes serve to it.
  dashboard: ["base", "core"],
  // The Redis (RESP) server. It declares interfaces for what it needs from `server`.
  redis: ["base", "core", "wire", "io"],
  server: ["base", "core", "wire", "io", "disk", "dashboard", "redis"],
  client: ["base", "core", "wire", "io"],
  // Finds or starts the node behind `createCache`.
  hosting: ["base", "io", "disk", "server", "client"],
  index: ["base", "core", "wire", "io", "server", "client", "hosting"],
  // Adapters for other libraries reach the cache only through the public API, as an application would.
  adapters: ["base", "index"],
  local: ["base", "core", "wire", "io", "disk", "server", "index"],
  // `ringhold/testing`.
  testing: ["base", "core", "wire", "io", "server", "index", "local"],
  // The benchmarks that the command ships.
  benchmarks: ["base", "core", "io", "server", "client", "index", "local"],
  cluster: [
    "base",
    "core",
    "wire",
    "io",
    "disk",
    "server",
    "client",
    "index",
    "local",
    "testing",
    "benchmarks",
  ],
  bench: [
    "base",
    "core",
    "wire",
    "io",
    "disk",
    "server",
    "client",
    "index",
    "local",
    "testing",
    "benchmarks",
    "cluster",
  ],
  cli: ["base", "core", "wire", "io", "disk", "server", "client", "hosting", "index", "local", "benchmarks"],
};

/**
 * The parts of core, lowest layer first. A part may import only from earlier rows. `contract` stands for the
 * files that define the types shared by all parts.
 */
export const CORE_ROWS: readonly (readonly string[])[] = [
  ["contract"],
  ["collections"],
  ["ring", "membership", "store"],
  ["cluster"],
  ["eviction"],
  ["replica"],
  ["repair", "quota"],
  ["leases"],
  ["quorum", "rebalance"],
  ["read"],
  ["write"],
  ["transactions", "loading", "invalidation", "locks", "feeds", "compatibility"],
  ["coordinator"],
  ["requests", "helpers"],
  ["liveness"],
  ["lifecycle"],
  ["recovery"],
  ["node"],
  ["node-core"],
];
const CORE_CONTRACT = ["messages", "shared", "state-machine", "events", "options"];

/** The folders of the client, in the same way. "" stands for the files directly in the tree. */
const CLIENT_ROWS: readonly (readonly string[])[] = [
  ["values"],
  ["core/contract"],
  ["core/flow-control"],
  ["core/links"],
  ["core/order", "core/requests"],
  ["core"],
  ["driver"],
  ["order"],
  ["calls"],
  ["bulk", "collections", "events", "loading", "locks", "near", "transactions"].map(
    (name) => `features/${name}`,
  ),
  [""],
];

/** The folders of the Redis server, in the same way. */
const REDIS_ROWS: readonly (readonly string[])[] = [
  ["contract", "protocol"],
  ["session"],
  ["keyspace"],
  ["caching", "failover", "pub-sub", "scripts"],
  ["order"],
  ["calls"],
  ["atomic"],
  ["collections"],
  ["commands"],
  ["pipelining"],
  ["connection", "script-worker"],
  [""],
];

/** The trees below `src` whose parts are ordered. */
export const ORDERED_TREES: Readonly<Record<string, readonly (readonly string[])[]>> = {
  core: CORE_ROWS,
  client: CLIENT_ROWS,
  redis: REDIS_ROWS,
};

const rowOf = (tree: string, part: string): number =>
  ORDERED_TREES[tree]!.findIndex((row) => row.includes(part));

/**
 * Whether one part of a tree may import another. A folder that has no row may neither import nor be imported.
 * In core, only `liveness` and later rows may import `membership`, and `contract` may import `store`.
 */
function mayImport(tree: string, from: string, to: string): boolean {
  const [fromRow, toRow] = [rowOf(tree, from), rowOf(tree, to)];
  if (tree === "core" && to === "membership") return fromRow >= rowOf(tree, "liveness");
  return (toRow >= 0 && toRow < fromRow) || (tree === "core" && from === "contract" && to === "store");
}

/** The npm packages that each of the deterministic, I/O-free layers may import. */
const PURE_PACKAGES: Readonly<Record<string, readonly string[]>> = {
  base: [],
  core: [],
  wire: ["msgpackr", "msgpackr/index-no-eval"],
  client: [],
};

const name = (names: string): RegExp => new RegExp(`(?<![.\\w$#])(?:${names})\\b(?!\\s*\\??:)`, "g");

/** Patterns that deterministic code must not contain, each with the message to report. */
const IMPURE: readonly (readonly [pattern: RegExp, why: string])[] = [
  [/(?<![.\w$#])async\s+(?:function|\*|\(|[\w$#]+\s*(?:=>|[(<]))|(?<![.\w$#])async\s*\(/g, "is asynchronous"],
  [/(?<![.\w$#])await\b(?!\s*\??:)/g, "is asynchronous"],
  [name("Promise|queueMicrotask"), "is asynchronous"],
  [name("(?:set|clear)(?:Timeout|Interval|Immediate)"), "uses a timer"],
  [name("Date|performance"), "reads a clock"],
  [/(?<![.\w$#])Math\s*\.\s*random\b/g, "draws from global randomness"],
  [name("crypto"), "draws from global randomness"],
  [name("console|process|globalThis|fetch|WebSocket|Worker|SharedArrayBuffer|Atomics"), "does I/O"],
  [name("WeakRef|FinalizationRegistry"), "depends on the garbage collector"],
  [/\.\s*(?:localeCompare|toLocale\w+)\b|(?<![.\w$#])Intl\b/g, "depends on the locale"],
];

/** Math operations that JavaScript engines may round differently. All nodes must compute the same ring. */
const RING_MATH = /(?<![.\w$#])Math\s*\.\s*(?!(?:floor|ceil|imul|min|max|abs|trunc|sign|clz32)\b)\w+|\*\*/g;

/** All violations in the given files, one line each: `path:line: what`. */
export function checkSources(sources: Sources): string[] {
  return applyRules(RULES, sources);
}

/** Import cycles among the files, type imports included, one line each. */
export function findCycles(sources: Sources): string[] {
  const importsOf = (path: string): string[] =>
    relativeImports({ path, ...scanSource(sources.get(path) ?? "") }).map(({ target }) => target);
  const cycles: string[] = [];
  const done = new Set<string>();
  const visit = (path: string, trail: readonly string[]): void => {
    if (trail.includes(path)) cycles.push([...trail.slice(trail.indexOf(path)), path].join(" -> "));
    if (trail.includes(path) || done.has(path)) return;
    for (const target of importsOf(path)) visit(target, [...trail, path]);
    done.add(path);
  };
  for (const path of sources.keys()) visit(path, []);
  return cycles;
}

/** Violations in test files. */
export function checkTests(sources: Sources): string[] {
  const files = [...sources].map(([path, text]) => ({ path, ...scanSource(text) }));
  const chosen = /(?<![.\w$])(?:test|it|describe|suite|bench)(?:\.\w+)*\.(?:only|skip)\b/g;
  return files.flatMap((file) => [
    ...findAll(file, file.code, chosen, "leaves tests out"),
    // Other files share their modules, so a replaced one would reach the tests of the next file.
    ...(file.path.endsWith(".mocked.test.ts")
      ? []
      : findAll(file, file.code, /\bvi\.(?:mock|resetModules)\(/g, "must be named *.mocked.test.ts")),
  ]);
}

/** Violations in the manifest and the lockfile, both parsed. */
export function checkPackages(manifest: PackageManifest, lockText: string): string[] {
  const violations: string[] = [];
  const lock = JSON.parse(lockText) as { packages: Record<string, { version?: string }> };
  const wanted = { ...manifest.dependencies, ...manifest.devDependencies, ...manifest.overrides };
  for (const [packageName, range] of Object.entries(wanted)) {
    // An npm alias, which installs a second version of a package, is checked by the version that it names.
    const named = range.replace(/^npm:(?:@[^@/]+\/)?[^@/]+@/, "");
    // A runtime dependency may be a caret range from the locked version, so that applications get its fixes.
    // `ws` gets only patches, because `io/links/websocket-upgrade.ts` uses its private members.
    const allowed = packageName === "ws" ? /^~/ : /^\^/;
    const version = range === manifest.dependencies?.[packageName] ? named.replace(allowed, "") : named;
    const locked = lock.packages[`node_modules/${packageName}`]?.version;
    if (!/^\d+\.\d+\.\d+$/.test(version))
      violations.push(`package.json: ${packageName} is not exact: ${version}`);
    else if (locked !== version)
      violations.push(`package-lock.json: ${packageName} is ${locked}, not ${version}`);
  }
  for (const [packageName, oldest] of Object.entries(SAFE_VERSIONS)) {
    const isCopy = (path: string) => path.endsWith(`node_modules/${packageName}`);
    const versions = Object.entries(lock.packages).filter(([path]) => isCopy(path));
    if (versions.length === 0) violations.push(`package-lock.json: ${packageName} is missing`);
    for (const [path, { version }] of versions) {
      if (!isAtLeast(version ?? "0", oldest))
        violations.push(`package-lock.json: ${path} is older than ${oldest}`);
    }
  }
  if (/"resolved"\s*:/.test(lockText)) violations.push("package-lock.json: has download addresses");
  return violations;
}

export interface PackageManifest {
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly devDependencies?: Readonly<Record<string, string>>;
  readonly overrides?: Readonly<Record<string, string>>;
}

/** The oldest allowed versions. Earlier ones have known vulnerabilities to malicious input. */
const SAFE_VERSIONS = { ws: "8.21.0", msgpackr: "2.1.3" } as const;

function isAtLeast(version: string, oldest: string): boolean {
  const numbers = (text: string) => text.split(/[.-]/).map(Number);
  const [have, need] = [numbers(version), numbers(oldest)];
  const differing = need.findIndex((part, index) => part !== have[index]);
  return differing === -1 || have[differing]! > need[differing]!;
}

const layering: Rule = (file) => {
  const from = layerOf(file.path);
  return relativeImports(file).flatMap(({ target, offset }) => {
    const to = layerOf(target);
    if (to === from && from !== undefined) return [];
    if (from !== undefined && to !== undefined && LAYERS[from]!.includes(to)) return [];
    return [at(file, offset, `${from ?? "a stray file"} may not import ${target}`)];
  });
};

const orderOfParts: Rule = (file) =>
  Object.keys(ORDERED_TREES).flatMap((tree) => {
    const from = partOf(tree, file.path);
    if (from === undefined) return [];
    return relativeImports(file).flatMap(({ target, offset }) => {
      const to = partOf(tree, target);
      if (to === undefined || to === from || mayImport(tree, from, to)) return [];
      return [at(file, offset, `${posix.join(tree, from)} may not import ${target}`)];
    });
  });

const importForm: Rule = (file) =>
  findImports(file).flatMap(({ specifier, offset }) => {
    if (specifier === undefined) return [at(file, offset, "imports something that is not a plain string")];
    if (specifier.startsWith(".") && !/\.(?:ts|json)$/.test(specifier)) {
      return [at(file, offset, `imports ${specifier} without its extension`)];
    }
    return [];
  });

const purity: Rule = (file) => {
  const layer = layerOf(file.path);
  if (!isPure(file.path)) return [];
  const allowed = PURE_PACKAGES[layer ?? ""] ?? [];
  const packages = findImports(file).flatMap(({ specifier, offset }) =>
    specifier === undefined || specifier.startsWith(".") || allowed.includes(specifier)
      ? []
      : [at(file, offset, `pure code may not import ${specifier}`)],
  );
  const mentions = IMPURE.flatMap(([pattern, why]) => findAll(file, file.code, pattern, `pure code ${why}`));
  const bytes =
    layer === "wire"
      ? []
      : findAll(file, file.code, name("Buffer|TextEncoder|TextDecoder"), "core has no bytes API");
  return [...packages, ...mentions, ...bytes];
};

/**
 * The only files that may use the global timers and clocks. They capture them before a test can install
 * fakes, and all other files import them from there.
 */
const TIME_SOURCES = ["src/io/time/real-timers.ts", "src/io/time/clock.ts"];
const TIMERS = /(?<![.\w$#])(?:(?:set|clear)(?:Timeout|Interval|Immediate)|queueMicrotask)\b(?!\s*\??:)/g;
const CLOCKS =
  /(?<![.\w$#])(?:Date\s*\.\s*now\b|new\s+Date\s*\(\s*\)|performance\b|process\s*\.\s*(?:hrtime|nextTick)\b)/g;

const realTime: Rule = (file) => {
  if (!file.path.startsWith("src/") || TIME_SOURCES.includes(file.path) || isPure(file.path)) return [];
  // Exempt: the dashboard page runs in a browser, and benchmarks run only in the CLI's own processes.
  if (/^src\/(?:dashboard\/page|benchmarks)\//.test(file.path)) return [];
  const lists = file.withoutComments.matchAll(/import\s*\{([^}]*)\}\s*from\s*"[^"]*\/real-timers\.ts"/g);
  const imported = new Set([...lists].flatMap(([, names]) => names!.split(",").map((one) => one.trim())));
  return [
    ...[...file.code.matchAll(TIMERS)]
      .filter(([timer]) => !imported.has(timer))
      .map(({ 0: timer, index }) =>
        at(file, index, `does not take ${timer} from src/io/time/real-timers.ts`),
      ),
    // An adapter may read the global clock, because it compares its timestamps with the application's.
    ...(isAdapter(file)
      ? []
      : findAll(file, file.code, CLOCKS, "reads a clock that a test may have replaced")),
  ];
};

const ringMath: Rule = (file) =>
  file.path.startsWith("src/core/ring/")
    ? findAll(file, file.code, RING_MATH, "a ring counts in integers")
    : [];

/** Forbids private getters: Node 20 leaves optimized code to call one, but inlines a private method. */
const noPrivateGetters: Rule = (file) =>
  file.path.startsWith("src/")
    ? findAll(file, file.code, /\bget #/g, "has a private getter, which is slow")
    : [];

/** Forbids the string methods that loops call for each character. `code-units.ts` gives the reason. */
const savedStringMethods: Rule = (file) =>
  /^src\/(?!dashboard\/page\/|base\/text\/code-units)/.test(file.path)
    ? findAll(file, file.code, /\.\s*(?:charCodeAt|codePointAt|charAt)\b/g, "does not use code-units.ts")
    : [];

/** Forbids arrays with holes in code that runs in the application. `filled-array.ts` gives the reason. */
const noHoles: Rule = (file) =>
  /^src\/(?:client|wire)\//.test(file.path)
    ? findAll(file, file.code, /\bnew Array\b[^(]*\([^()]+\)(?!\s*\.fill)/g, "does not use filledArray")
    : [];

const RULES: readonly Rule[] = [
  layering,
  orderOfParts,
  importForm,
  purity,
  realTime,
  ringMath,
  noPrivateGetters,
  savedStringMethods,
  noHoles,
];

function layerOf(path: string): string | undefined {
  // Files directly in src/ belong to the index layer, which combines server and client.
  if (/^src\/[^/]+\.ts$/.test(path)) return "index";
  const match = /^(?:src\/([^/]+)|(bench|cluster))\//.exec(path);
  const layer = match?.[1] ?? match?.[2];
  return layer !== undefined && layer in LAYERS ? layer : undefined;
}

/** The part of the tree that holds the file; `undefined` for a file outside the tree. */
function partOf(tree: string, path: string): string | undefined {
  if (tree === "core") return corePartOf(path);
  if (!path.startsWith(`src/${tree}/`)) return undefined;
  const folder = path.split("/").slice(2, -1).join("/");
  return folder === "scripts/lua" ? "scripts" : folder;
}

function corePartOf(path: string): string | undefined {
  const match = /^src\/core\/(?:([^/]+)\/|([^/]+)\.ts$)/.exec(path);
  if (match === null) return undefined;
  const [, folder, file] = match;
  if (CORE_CONTRACT.includes((folder ?? file)!)) return "contract";
  const part = folder ?? (file === "node-core" ? file : "");
  return rowOf("core", part) >= 0 ? part : "helpers";
}

/** Whether the file must be deterministic. */
function isPure(path: string): boolean {
  return /^src\/(?:base|core|wire|client\/core|hosting\/machine)\//.test(path);
}

function relativeImports(file: File): { readonly target: string; readonly offset: number }[] {
  return findImports(file).flatMap(({ specifier, offset }) =>
    specifier?.startsWith(".")
      ? [{ target: posix.normalize(posix.join(posix.dirname(file.path), specifier)), offset }]
      : [],
  );
}
