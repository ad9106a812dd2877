// Builds the package. `npm run build` runs it; `--scripts` leaves the types out, for tests that only run the
// command. Each file of `src/adapters` is an entry point, `ringhold/NAME`.
//
// `dist/src` is what Node.js and Deno load. Its only third-party code is the dashboard's page and the Lua
// binary: the dependencies come from `node_modules`. The library is CommonJS, and its ES modules only
// re-export it, so a program that uses both `import` and `require` gets one copy. The server is a part that
// loads on first use. The command and the background process use the same parts.
//
// `dist/self-contained` is the library for bundlers (export condition `module`) and for Bun. It has the
// CommonJS dependencies built in, because their `require` calls fail in a bundle of ES modules, and because
// Bun replaces `ws` with a module of its own. It reads no files, so it runs wherever the bundle is copied.
//
// `dist/edge.js` stands in for the library where it cannot run (export condition `edge-light`).

import { execFileSync } from "node:child_process";
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { isBuiltin } from "node:module";
import { basename, dirname, join, parse } from "node:path";
import { fileURLToPath } from "node:url";
import { compileFunction } from "node:vm";
import { brotliCompressSync, constants } from "node:zlib";
import { type BuildOptions, build, type Metafile, type Plugin } from "esbuild";
import { buildPage, type Page } from "./src/dashboard/build-page.ts";

const ROOT = dirname(fileURLToPath(import.meta.url));
const DIST = join(ROOT, "dist");
const OUT = join(DIST, "src");
const SELF_CONTAINED = join(DIST, "self-contained");

const manifest = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as {
  readonly version: string;
  readonly dependencies: Readonly<Record<string, string>>;
  /** Installed by the applications that use their adapters. */
  readonly peerDependencies: Readonly<Record<string, string>>;
};

/** Asks Node's modules for what CommonJS packages `require`. */
const builtinImports: Plugin = {
  name: "builtin-imports",
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /./ }, ({ path, kind }) =>
      kind === "require-call" && isBuiltin(path)
        ? { path: path.replace(/^node:/, ""), namespace: "builtin" }
        : undefined,
    );
    onLoad({ filter: /./, namespace: "builtin" }, ({ path }) => ({
      contents: `import builtin from "node:${path}"; module.exports = builtin;`,
    }));
  },
};

/** Leaves out the WebSocket server from a client's bundle. */
const smallClient: Plugin = {
  name: "small-client",
  setup({ onResolve }) {
    onResolve({ filter: /^ws$/ }, ({ importer }) =>
      basename(importer) === "websocket-upgrade.ts"
        ? { path: join(dirname(fileURLToPath(import.meta.resolve("ws"))), "lib", "websocket.js") }
        : undefined,
    );
  },
};

/** Leaves out the compression of `ws` and its negotiation, which every link turns off (`webSocketLimits`). */
const noCompression = replacing(
  /[\\/]ws[\\/]lib[\\/](permessage-deflate|extension)\.js$/,
  'module.exports = { extensionName: "permessage-deflate" };',
);

/** Only the simulator listens to marks. */
const noMarks = replacing(/base[\\/]marks\.ts$/, "export function mark() {}");

const ADAPTERS = readdirSync(join(ROOT, "src", "adapters"))
  .filter((file) => file.endsWith(".ts"))
  .map((file) => `src/adapters/${file}`);

const BUNDLED_ENTRIES = ["src/index.ts", "src/client-only.ts", ...ADAPTERS];
/** `ringhold/testing` runs the installed command, so it has no self-contained build. */
const ENTRIES = [...BUNDLED_ENTRIES, "src/testing/index.ts"];

/** The name that nodes report: the version, with the commit if the sources are a Git clone. */
function buildName(): string {
  // Without this check, Git would report the commit of an enclosing repository.
  if (!existsSync(join(ROOT, ".git"))) return manifest.version;
  try {
    const commit = execFileSync("git", ["rev-parse", "--short", "HEAD"], {
      cwd: ROOT,
      encoding: "utf8",
      stdio: ["ignore", "pipe", "ignore"],
    });
    return `${manifest.version}+${commit.trim()}`;
  } catch {
    return manifest.version;
  }
}

/** Native addons that make `ws` faster if an application has installed them. */
const WS_ADDONS = ["bufferutil", "utf-8-validate"];
const PACKAGES = Object.keys({ ...manifest.dependencies, ...manifest.peerDependencies });
/** The dependencies that `dist/self-contained` has built in. */
const BUILT_IN = ["pino", "ws"];

const shared = {
  absWorkingDir: ROOT,
  bundle: true,
  platform: "node",
  target: "node20.19",
  external: PACKAGES,
  define: { BUILD_NAME: JSON.stringify(buildName()) },
  // A bundle makes variables of all constants. This writes their values where they are used; names stay.
  minifySyntax: true,
  metafile: true,
  logLevel: "warning",
} satisfies BuildOptions;

/** ES modules that share their parts. */
const split = {
  ...shared,
  outbase: "src",
  format: "esm",
  splitting: true,
  chunkNames: "parts/[name]-[hash]",
  write: false,
} satisfies BuildOptions;

/**
 * Returns a function that replaces the hashed names of parts in a text. Users see these names in stack traces,
 * so each part is named after its largest source file.
 */
function partRenamer({ outputs }: Metafile): (text: string) => string {
  const names = new Map<string, string>();
  const parts = Object.entries(outputs).filter(([path]) => basename(dirname(path)) === "parts");
  for (const [path, { inputs, entryPoint = "helpers" }] of parts.sort(([, a], [, b]) => b.bytes - a.bytes)) {
    const [largest = entryPoint] = Object.keys(inputs)
      .filter((input) => input.startsWith("src/"))
      .sort((a, b) => inputs[b]!.bytesInOutput - inputs[a]!.bytesInOutput);
    const stem = largest.replaceAll(/^src\/|\.ts$/g, "").replaceAll("/", "-");
    let name = stem;
    for (let count = 2; [...names.values()].includes(name); count++) name = `${stem}-${count}`;
    names.set(parse(path).name, name);
  }
  const hashed = new RegExp([...names.keys()].join("|"), "g");
  return (text) => text.replaceAll(hashed, (name) => names.get(name)!);
}

function writeOutput(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}

const COMMAND_MAIN = "src/cli/main.ts";
const SUPERVISOR_MAIN = "src/testing/supervisor-main.ts";
const THREAD_MAIN = "src/redis/script-worker/worker-main.ts";
const HOST_MAIN = "src/hosting/host-main.ts";
const LUA_BINARY = "wasmoon-lua5.1/dist/liblua5.1.wasm";

/** Replaces the source file whose path matches. */
function replacing(filter: RegExp, contents: string): Plugin {
  return { name: filter.source, setup: ({ onLoad }) => onLoad({ filter }, () => ({ contents })) };
}

/** Puts the finished page for browsers where the sources would build it. */
function pageInPlace(page: Page): Plugin {
  return replacing(/dashboard[\\/]page\.ts$/, `export const page = async () => (${JSON.stringify(page)});`);
}

/** Puts Lua's program, packed, where the sources read it from its package. */
const luaInPlace: Plugin = {
  name: "lua",
  setup({ onLoad }) {
    onLoad({ filter: /lua-wasm-binary\.ts$/ }, () => ({
      contents: `import { brotliDecompressSync } from "node:zlib";
import packed from "${LUA_BINARY}";
export const luaProgram = () => brotliDecompressSync(packed);`,
      resolveDir: ROOT,
    }));
    onLoad({ filter: /\.wasm$/ }, ({ path }) => ({
      contents: brotliCompressSync(readFileSync(path)),
      loader: "binary",
    }));
  },
};

/**
 * Reads Lua's program from a copy in `parts`. Its package is not a dependency, because it installs
 * `@types/emscripten`, which TypeScript 5 includes in every project and cannot compile without the DOM types.
 */
const luaFile = replacing(
  /lua-wasm-binary\.ts$/,
  `import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
export const luaProgram = () => readFileSync(createRequire(import.meta.url).resolve("./lua.wasm"));`,
);

/**
 * Replaces the module that supplies a program's source with one that loads the program from `parts`. Under
 * Yarn's Plug'n'Play, a process without the application's NODE_OPTIONS first needs Yarn's loader.
 */
function programFile(filter: RegExp, { name, file }: { name: string; file: string }): Plugin {
  return replacing(
    filter,
    `import { createRequire } from "node:module";
const load = (path) => "require(" + JSON.stringify(path) + ")";
const locate = (id) => createRequire(import.meta.url).resolve(id);
export const ${name} = () =>
  (process.versions.pnp ? "process.versions.pnp || " + load(locate("pnpapi")) + ".setup();" : "") +
  load(createRequire(import.meta.url).resolve("./${file}"));`,
  );
}

/** Builds `dist/src`: the command, the library, and the programs of the Lua thread and the local cache. */
async function buildForNode(page: Page): Promise<void> {
  const plugins = [
    programFile(/worker-source\.ts$/, { name: "threadProgram", file: "lua-thread.cjs" }),
    programFile(/host-program\.ts$/, { name: "hostProgram", file: "local-cache.cjs" }),
    pageInPlace(page),
    noMarks,
  ];
  const inMemory = { outdir: OUT, outExtension: { ".js": ".cjs" }, write: false } as const;
  const [library, thread] = await Promise.all([
    build({
      ...split,
      ...inMemory,
      entryPoints: [...ENTRIES, COMMAND_MAIN, SUPERVISOR_MAIN, HOST_MAIN],
      plugins,
    }),
    build({
      ...{ ...shared, ...inMemory, format: "esm", plugins: [luaFile] },
      entryPoints: { "parts/lua-thread": THREAD_MAIN },
    }),
  ]);
  refuseLiveBindings(library.metafile);
  const rename = partRenamer(library.metafile);
  for (const { path, text } of [...library.outputFiles, ...thread.outputFiles])
    writeOutput(rename(path), toCommonJs(rename(text)));
  copyFileSync(fileURLToPath(import.meta.resolve(LUA_BINARY)), join(OUT, "parts", "lua.wasm"));
  writeFileSync(join(OUT, "parts", "local-cache.cjs"), rename(hostLoader(library.metafile)));
  writeFileSync(join(OUT, "cli", "main.js"), COMMAND_LOADER, { mode: 0o755 });
  for (const [path, { entryPoint = "", exports }] of Object.entries(library.metafile.outputs)) {
    if (!ENTRIES.includes(entryPoint)) continue;
    writeFileSync(join(ROOT, path.replace(/cjs$/, "js")), reexport(`./${basename(path)}`, exports));
  }
}

const COMMAND_LOADER = `#!/usr/bin/env node
import { createRequire } from "node:module";
await createRequire(import.meta.url)("./main.cjs").finished;
`;

/**
 * The program of the background process. It loads every part that it may need at once, because it may outlive
 * the installation that started it. Node.js then finds a part in its cache, without looking for the file.
 */
function hostLoader({ outputs }: Metafile): string {
  const main = Object.keys(outputs).find((path) => outputs[path]!.entryPoint === HOST_MAIN)!;
  const parts = new Set([main]);
  for (const part of parts)
    for (const { path, external } of outputs[part]!.imports) if (!external) parts.add(path);
  parts.delete(main);
  const paths = [...[...parts].map((path) => `./${basename(path)}`), `../hosting/${basename(main)}`];
  return paths.map((path) => `require("${path}");\n`).join("");
}

/**
 * Converts a module that esbuild has written to CommonJS. esbuild cannot split CommonJS, and its own
 * conversion would turn every use of another part into a call of two getters.
 */
function toCommonJs(text: string): string {
  const converted = text
    .replace(/^#!.*\n/, "")
    .replaceAll(/^import ("[^"]+");$/gm, "require($1);")
    .replaceAll(/^import (?:\* as )?([\w$]+) from ("[^"]+");$/gm, "const $1 = require($2);")
    .replaceAll(
      /^import (\{[^}]*\}) from ("[^"]+");$/gm,
      (_, names: string, path: string) => `const ${names.replaceAll(" as ", ": ")} = require(${path});`,
    )
    .replaceAll(
      /^export (\{[^}]*\});$/gm,
      (_, names: string) => `module.exports = ${names.replaceAll(/([\w$]+) as ([\w$]+)/g, "$2: $1")};
Object.defineProperty(module.exports, "__esModule", { value: true });`,
    )
    .replaceAll(/\bimport\(("\.[^"]+\.cjs")\)/g, "Promise.resolve().then(() => require($1))")
    .replaceAll(/\bimport\(("node:[^"]+")\)/g, "Promise.resolve({ ...require($1), default: require($1) })")
    .replaceAll(/\bcreateRequire\d*\(import\.meta\.url\)/g, "require")
    .replaceAll(/\bfileURLToPath\d*\(import\.meta\.url\)/g, "__filename");
  const [dynamic] = /\bimport\(.*/.exec(converted) ?? [];
  if (dynamic !== undefined) throw new Error(`Jest cannot run a dynamic import: ${dynamic.slice(0, 100)}`);
  const strict = `"use strict";\n${converted}`;
  // Throws a SyntaxError if any module syntax is left.
  compileFunction(strict, ["exports", "require", "module"]);
  return strict;
}

/** {@link toCommonJs} copies exported values once, so another part would miss a later assignment. */
function refuseLiveBindings({ inputs }: Metafile): void {
  for (const path of Object.keys(inputs)) {
    if (/^export let /m.test(readFileSync(join(ROOT, path), "utf8")))
      throw new Error(`${path} has an "export let", which the CommonJS build does not support`);
  }
}

/** An ES module with the exports of a CommonJS file. */
function reexport(path: string, names: readonly string[]): string {
  const named = `export { ${names.filter((name) => name !== "default").join(", ")} } from "${path}";\n`;
  return names.includes("default")
    ? `import all from "${path}";\n${named}export default all.default;\n`
    : named;
}

/** Builds `dist/self-contained`, and returns the files that went into it. */
async function buildSelfContained(page: Page): Promise<Metafile["inputs"]> {
  const external = [...PACKAGES.filter((name) => !BUILT_IN.includes(name)), ...WS_ADDONS];
  const program = { ...shared, format: "cjs", minify: true, write: false } as const;
  const thread = await build({ ...program, entryPoints: [THREAD_MAIN], external, plugins: [luaInPlace] });
  const threadSource = `export const threadProgram = () => ${JSON.stringify(thread.outputFiles[0]!.text)};`;
  // The background process has no `node_modules`, so all dependencies are built in.
  const host = await build({
    ...{ ...program, entryPoints: [HOST_MAIN], external: [...WS_ADDONS, "msgpackr-extract"] },
    plugins: [replacing(/worker-source\.ts$/, threadSource), pageInPlace(page), noMarks],
  });
  const quality = { params: { [constants.BROTLI_PARAM_QUALITY]: 9 } };
  const packedHost = brotliCompressSync(host.outputFiles[0]!.contents, quality).toString("base64");
  const hostSource = `import { brotliDecompressSync } from "node:zlib";
export const hostProgram = () => brotliDecompressSync(Buffer.from("${packedHost}", "base64"));`;
  const library = await build({
    ...{ ...split, entryPoints: BUNDLED_ENTRIES, outdir: SELF_CONTAINED, external },
    plugins: [
      builtinImports,
      smallClient,
      noCompression,
      noMarks,
      replacing(/worker-source\.ts$/, threadSource),
      replacing(/host-program\.ts$/, hostSource),
      pageInPlace(page),
    ],
  });
  const rename = partRenamer(library.metafile);
  for (const { path, text } of library.outputFiles) writeOutput(rename(path), rename(text));
  return { ...library.metafile.inputs, ...thread.metafile.inputs, ...host.metafile.inputs };
}

async function buildScripts(): Promise<void> {
  const { page, inputs: inPage } = await buildPage();
  const [builtIn] = await Promise.all([buildSelfContained(page), buildForNode(page)]);
  await build({ ...shared, platform: "neutral", entryPoints: ["src/edge.ts"], outdir: DIST });
  writeFileSync(join(DIST, "LICENSES"), licensesOf({ inputs: { ...builtIn, ...inPage } }));
}

/** The licences of all packages that were built in. */
function licensesOf({ inputs }: Pick<Metafile, "inputs">): string {
  const folders = Object.keys(inputs).flatMap(
    (path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path) ?? [],
  );
  const texts = [...new Set(folders)].sort().map((folder) => {
    const file = readdirSync(join(ROOT, folder)).find((name) => /^licen[cs]e/i.test(name));
    if (file === undefined) throw new Error(`${folder} has no licence to go along`);
    return `${folder.replace(/^.*node_modules\//, "")}\n\n${readFileSync(join(ROOT, folder, file), "utf8").trim()}\n`;
  });
  return `The builds in dist contain these packages.\n\n${texts.join(`\n${"-".repeat(80)}\n\n`)}`;
}

/** The types that a program can name, for ES modules and for CommonJS. */
function buildTypes(): void {
  const all = join(ROOT, "node_modules", ".types");
  // Not `.bin/tsc`: on Windows that is a script that only a shell can start.
  const compiler = join(ROOT, "node_modules", "typescript", "bin", "tsc");
  execFileSync(process.execPath, [compiler, "-p", "src", "--outDir", all], {
    stdio: "inherit",
  });
  const waiting = ENTRIES.map((path) => path.replace(/^src\/(.*)ts$/, "$1d.ts"));
  for (const file of waiting) {
    // A class with private members would be incompatible with itself in another copy of the package.
    const text = readFileSync(join(all, file), "utf8").replaceAll(/^ *#private;\r?\n/gm, "");
    for (const [, path] of text.matchAll(RELATIVE_IMPORT)) {
      const target = join(dirname(file), `${path}.d.ts`);
      if (!waiting.includes(target)) waiting.push(target);
    }
    writeOutput(join(OUT, file), text.replaceAll(RELATIVE_IMPORT, '"$1.js"'));
    writeFileSync(join(OUT, file.replace(/ts$/, "cts")), text.replaceAll(RELATIVE_IMPORT, '"$1.cjs"'));
  }
  rmSync(all, { recursive: true });
}

const RELATIVE_IMPORT = /"(\.[^"]+)\.ts"/g;

rmSync(DIST, { recursive: true, force: true });
await buildScripts();
if (!process.argv.includes("--scripts")) buildTypes();
