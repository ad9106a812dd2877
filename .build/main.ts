// Builds the package with Rolldown. Each file of `src/adapters` is an entry point, `ringhold/NAME`.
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
// `dist/types` has the declarations. `dist/edge.js` stands in for the library where it cannot run (export
// condition `edge-light`).

import { readdirSync, rmSync } from "node:fs";
import { type BuildOptions, build, type OutputChunk, type OutputOptions } from "rolldown";
import manifest from "../package.json" with { type: "json" };
import { buildPage, type Page } from "../src/dashboard/build-page.ts";
import { buildName } from "./build-name.ts";
import { writeDeclarations } from "./declarations.ts";
import { writeLicenses } from "./licenses.ts";
import { writeEntry, writeProgramLoaders } from "./loaders.ts";
import * as replace from "./replacements.ts";

const ADAPTERS = readdirSync("src/adapters").flatMap((file) =>
  file.endsWith(".ts") ? `adapters/${file.slice(0, -3)}` : [],
);
const BUNDLED_ENTRIES = ["index", "client-only", ...ADAPTERS];
/** `ringhold/testing` runs the installed command, so it has no self-contained build. */
const ENTRIES = [...BUNDLED_ENTRIES, "testing/index"];
const HOST_MAIN = "hosting/host-main";
const THREAD_MAIN = "src/redis/script-worker/worker-main.ts";

const PACKAGES = Object.keys({ ...manifest.dependencies, ...manifest.peerDependencies });
/** The dependencies that `dist/self-contained` has built in. */
const BUILT_IN = ["pino", "ws"];
/** Native addons that make `ws` faster if an application has installed them. */
const WS_ADDONS = ["bufferutil", "utf-8-validate"];

const shared = {
  platform: "node",
  external: packages(PACKAGES),
  transform: { target: "node20.19", define: { BUILD_NAME: JSON.stringify(buildName(manifest.version)) } },
  optimization: { inlineConst: { mode: "all", pass: 3 } },
} satisfies BuildOptions;

/** V8 keeps a file's text in memory, with two bytes for each character unless all are Latin-1. */
const compact = { charset: "ascii", comments: { jsdoc: false } } satisfies OutputOptions;
/** The package has the sources, so the maps need no copy of them. */
const mapped = { ...compact, sourcemap: true, sourcemapExcludeSources: true } satisfies OutputOptions;
const commonJs = {
  ...mapped,
  dir: "dist/src",
  format: "cjs",
  entryFileNames: "[name].cjs",
  chunkFileNames: "parts/[name].cjs",
  exports: "named",
  esModule: true,
  strict: true,
  // Jest cannot run `import()`.
  dynamicImportInCjs: false,
} satisfies OutputOptions;
const minified = {
  ...compact,
  format: "cjs",
  strict: true,
  minify: true,
  codeSplitting: false,
} satisfies OutputOptions;

rmSync("dist", { recursive: true, force: true });
await Promise.all([buildScripts(), writeDeclarations(ENTRIES)]);

async function buildScripts(): Promise<void> {
  const { page, inputs } = await buildPage();
  const [builtIn] = await Promise.all([buildSelfContained(page), buildForNode(page)]);
  await build({ ...shared, input: "src/edge.ts", platform: "neutral", output: { ...mapped, dir: "dist" } });
  writeLicenses([...builtIn, ...Object.keys(inputs), replace.LUA_BINARY]);
}

/** Builds `dist/src`: the command, the library, and the programs of the Lua thread and the local cache. */
async function buildForNode(page: Page): Promise<void> {
  const { output } = await build({
    ...shared,
    input: inputOf([...ENTRIES, "cli/main", "testing/supervisor-main", HOST_MAIN]),
    plugins: [replace.page(page), replace.marks, replace.programFiles],
    output: commonJs,
  });
  await build({
    ...shared,
    input: { "parts/lua-thread": THREAD_MAIN },
    plugins: [replace.luaFile],
    output: commonJs,
  });
  const chunks = new Map<string, OutputChunk>();
  for (const file of output) if (file.type === "chunk") chunks.set(file.fileName, file);
  for (const entry of ENTRIES) writeEntry(entry, chunks.get(`${entry}.cjs`)!.exports);
  writeProgramLoaders(`${HOST_MAIN}.cjs`, chunks);
}

/** Builds `dist/self-contained`, and returns the paths of the files that went into it. */
async function buildSelfContained(page: Page): Promise<readonly string[]> {
  const program = { ...shared, write: false, output: minified };
  const thread = await build({ ...program, input: THREAD_MAIN, plugins: [replace.luaInPlace] });
  const plugins = [replace.page(page), replace.marks, replace.threadInPlace(thread.output[0].code)];
  // The background process has no `node_modules`, so all dependencies are built in.
  const host = await build({
    ...program,
    input: `src/${HOST_MAIN}.ts`,
    external: [...WS_ADDONS, "msgpackr-extract"],
    plugins,
  });
  const library = await build({
    ...shared,
    input: inputOf(BUNDLED_ENTRIES),
    // The platform `node` would use `import.meta`, which a bundle in CommonJS lacks.
    platform: "neutral",
    resolve: { conditionNames: ["node", "require"], mainFields: ["main"] },
    external: [...WS_ADDONS, ...packages(PACKAGES.filter((name) => !BUILT_IN.includes(name)))],
    plugins: [...plugins, ...replace.inDependencies, replace.hostInPlace(host.output[0].code)],
    output: { ...mapped, dir: "dist/self-contained", chunkFileNames: "parts/[name].js" },
  });
  const files = [thread, host, library].flatMap(({ output }) => output);
  return files.flatMap((file) => (file.type === "chunk" ? file.moduleIds : []));
}

function inputOf(names: readonly string[]): Record<string, string> {
  return Object.fromEntries(names.map((name) => [name, `src/${name}.ts`]));
}

/** Patterns that match the packages and their subpaths. */
function packages(names: readonly string[]): RegExp[] {
  return names.map((name) => new RegExp(`^${name}(/|$)`));
}
