// Plugins that replace modules. Some sources find their page, program or binary in the repository, and a
// build must find it in `dist` or contain it.

import { readFileSync } from "node:fs";
import { createRequire, isBuiltin } from "node:module";
import { dirname, join } from "node:path";
import { brotliCompressSync, constants } from "node:zlib";
import type { Plugin } from "rolldown";
import type { Page } from "../src/dashboard/build-page.ts";

const { resolve } = createRequire(import.meta.url);
export const LUA_BINARY = resolve("wasmoon-lua5.1/dist/liblua5.1.wasm");
const LUA_MODULE = /lua-wasm-binary\.ts$/;
const THREAD_MODULE = /worker-source\.ts$/;
const HOST_MODULE = /host-program\.ts$/;

/** Only the simulator listens to marks. */
export const marks = replacing(/base[\\/]marks\.ts$/, "export function mark() {}");

/** Puts the finished page for browsers where the sources would build it. */
export function page(built: Page): Plugin {
  return replacing(/dashboard[\\/]page\.ts$/, `export const page = async () => (${JSON.stringify(built)});`);
}

/** The programs of the Lua thread and the background process, loaded from `parts`. */
export const programFiles = [
  replacing(THREAD_MODULE, programFile({ name: "threadProgram", file: "lua-thread.cjs" })),
  replacing(HOST_MODULE, programFile({ name: "hostProgram", file: "local-cache.cjs" })),
];

/**
 * Reads Lua's program from a copy in `parts`. Its package is not a dependency, because it installs
 * `@types/emscripten`, which TypeScript 5 includes in every project and cannot compile without the DOM types.
 */
export const luaFile: Plugin = {
  ...replacing(
    LUA_MODULE,
    `import { readFileSync } from "node:fs";
export const luaProgram = () => readFileSync(require.resolve("./lua.wasm"));`,
  ),
  buildStart(): void {
    this.emitFile({ type: "asset", fileName: "parts/lua.wasm", source: readFileSync(LUA_BINARY) });
  },
};

export const luaInPlace = replacing(LUA_MODULE, packed("luaProgram", readFileSync(LUA_BINARY)));

export function threadInPlace(source: string): Plugin {
  return replacing(THREAD_MODULE, `export const threadProgram = () => ${JSON.stringify(source)};`);
}

export function hostInPlace(source: string): Plugin {
  return replacing(HOST_MODULE, packed("hostProgram", Buffer.from(source)));
}

/** Adapts `ws` and `pino` to the self-contained build. */
export const inDependencies: readonly Plugin[] = [
  {
    // An ES module cannot `require` the modules of Node.js.
    name: "builtin-imports",
    resolveId: {
      filter: { id: /^[^.]/ },
      handler(id, _, { kind }) {
        if (!isBuiltin(id)) return undefined;
        return kind === "require-call"
          ? `\0builtin:${id.replace(/^node:/, "")}`
          : { id, external: true, moduleSideEffects: false };
      },
    },
    load: {
      filter: { id: /^\0builtin:/ },
      handler: (id) => `import builtin from "node:${id.split(":")[1]}"; module.exports = builtin;`,
    },
  },
  {
    // Leaves out the WebSocket server from a client's bundle.
    name: "small-client",
    resolveId: {
      filter: { id: /^ws$/ },
      handler: (_, importer) =>
        importer?.endsWith("websocket-upgrade.ts")
          ? join(dirname(resolve("ws")), "lib", "websocket.js")
          : undefined,
    },
  },
  // Every link turns off compression and its negotiation (`webSocketLimits`).
  replacing(
    /[\\/]ws[\\/]lib[\\/](permessage-deflate|extension)\.js$/,
    'module.exports = { extensionName: "permessage-deflate" };',
  ),
];

function replacing(id: RegExp, code: string): Plugin {
  return { name: id.source, load: { filter: { id }, handler: () => code } };
}

/** A module whose function `name` returns the bytes. */
function packed(name: string, bytes: Uint8Array): string {
  const text = brotliCompressSync(bytes, { params: { [constants.BROTLI_PARAM_QUALITY]: 9 } }).toString(
    "base64",
  );
  return `import { brotliDecompressSync } from "node:zlib";
export const ${name} = () => brotliDecompressSync(Buffer.from("${text}", "base64"));`;
}

/**
 * A module whose function `name` returns a program that loads the file. Under Yarn's Plug'n'Play, a process
 * without the application's NODE_OPTIONS first needs Yarn's loader.
 */
function programFile({ name, file }: { readonly name: string; readonly file: string }): string {
  return `const load = (id) => "require(" + JSON.stringify(require.resolve(id)) + ")";
export const ${name} = () =>
  (process.versions.pnp ? "process.versions.pnp || " + load("pnpapi") + ".setup();" : "") + load("./${file}");`;
}
