// Builds what users install, into `dist/src`: the command and the library as ES modules that share their
// parts, and the library once more for `require`, each with its types. `npm run build` runs it; `--scripts`
// leaves the types out, for tests that only run the command. Each file of `src/adapters` is one more entry,
// `ringhold/NAME`.
//
// Packages that exist as CommonJS only are built in, because an application's own bundle as ES modules could
// not take them: their `require` of Node's modules becomes an import here. The others stay dependencies. Of
// those that are built in, the licences go along.

import { execFileSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { isBuiltin } from "node:module";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { brotliCompressSync, constants } from "node:zlib";
import { type BuildOptions, build, type Metafile, type Plugin } from "esbuild";
import { buildPage, type Page } from "./src/dashboard/build-page.ts";

const ROOT = dirname(fileURLToPath(import.meta.url));
const DIST = join(ROOT, "dist");
const OUT = join(DIST, "src");

const manifest = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as {
  readonly version: string;
  readonly dependencies: Readonly<Record<string, string>>;
  /** Whoever uses the adapter of one of them has it. */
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

/** An adapter has no copy of the library. */
const libraryBeside: Plugin = {
  name: "library-beside",
  setup: ({ onResolve }) =>
    onResolve({ filter: /^\.\.\/index\.ts$/ }, () => ({ path: "../index.cjs", external: true })),
};

const ADAPTERS = readdirSync(join(ROOT, "src", "adapters"))
  .filter((file) => file.endsWith(".ts"))
  .map((file) => `src/adapters/${file}`);

/** The release, and the commit where the sources are a clone: nodes tell each other. */
function buildName(): string {
  try {
    const words = ["rev-parse", "--short", "HEAD"];
    const commit = execFileSync("git", words, {
      cwd: ROOT,
      encoding: "utf8",
      stdio: ["ignore", "pipe", "ignore"],
    });
    return `${manifest.version}+${commit.trim()}`;
  } catch {
    return manifest.version;
  }
}

const shared = {
  absWorkingDir: ROOT,
  bundle: true,
  platform: "node",
  target: "node20.19",
  external: [
    ...Object.keys({ ...manifest.dependencies, ...manifest.peerDependencies }),
    // They make ws faster where an application has them. Nobody needs them.
    ...["bufferutil", "utf-8-validate"],
  ],
  define: { BUILD_NAME: JSON.stringify(buildName()) },
  // A bundle makes variables of all constants. This writes their values where they are used; names stay.
  minifySyntax: true,
  metafile: true,
  logLevel: "warning",
} satisfies BuildOptions;

const SCRIPTS = "src/redis/scripts";

/** Puts Lua's program, packed, where the sources read it from its package. */
const luaInPlace: Plugin = {
  name: "lua",
  setup({ onLoad }) {
    onLoad({ filter: /lua-wasm-binary\.ts$/ }, () => ({
      contents: `import { brotliDecompressSync } from "node:zlib";
import packed from "wasmoon-lua5.1/dist/liblua5.1.wasm";
export const luaProgram = () => brotliDecompressSync(packed);`,
      resolveDir: ROOT,
    }));
    onLoad({ filter: /\.wasm$/ }, ({ path }) => ({
      contents: brotliCompressSync(readFileSync(path)),
      loader: "binary",
    }));
  },
};

/** Puts the program of the thread that runs scripts where the sources would load it from its file. */
function threadInPlace(program: string): Plugin {
  const contents = `export const threadProgram = () => ${JSON.stringify(program)};`;
  return {
    name: "thread",
    setup: ({ onLoad }) => onLoad({ filter: /worker-source\.ts$/ }, () => ({ contents })),
  };
}

/** Puts the finished page for browsers where the sources would build it. */
function pageInPlace(page: Page): Plugin {
  const contents = `export const page = async () => (${JSON.stringify(page)});`;
  return {
    name: "page",
    setup: ({ onLoad }) => onLoad({ filter: /dashboard\/page\.ts$/ }, () => ({ contents })),
  };
}

/** Puts the compressed program of the local cache's background process where the sources would load it. */
function hostInPlace(program: Uint8Array): Plugin {
  const packed = brotliCompressSync(program, { params: { [constants.BROTLI_PARAM_QUALITY]: 9 } });
  const contents = `import { brotliDecompressSync } from "node:zlib";
export const hostProgram = () => brotliDecompressSync(Buffer.from("${packed.toString("base64")}", "base64"));`;
  return {
    name: "host",
    setup: ({ onLoad }) => onLoad({ filter: /host-program\.ts$/ }, () => ({ contents })),
  };
}

/** The background process runs no Redis server, so it does not need that module. */
const withoutRedis: Plugin = {
  name: "without-redis",
  setup: ({ onLoad }) => onLoad({ filter: /redis\/redis-server\.ts$/ }, () => ({ contents: "" })),
};

async function buildScripts(): Promise<void> {
  const thread = await build({
    ...shared,
    ...{ entryPoints: [`${SCRIPTS}/worker-main.ts`], format: "cjs", minify: true, write: false },
    plugins: [luaInPlace],
  });
  const { page, inputs: inPage } = await buildPage();
  // It runs outside the application's folder, so the dependencies are built in, except native accelerators.
  const host = await build({
    ...shared,
    ...{ entryPoints: ["src/hosting/host-main.ts"], format: "cjs", minify: true, write: false },
    external: ["bufferutil", "utf-8-validate", "msgpackr-extract"],
    plugins: [withoutRedis, pageInPlace(page)],
  });
  const inPlace = [
    threadInPlace(thread.outputFiles[0]!.text),
    hostInPlace(host.outputFiles[0]!.contents),
    pageInPlace(page),
  ];
  const [modules] = await Promise.all([
    build({
      ...shared,
      entryPoints: ["src/index.ts", "src/cli/main.ts", ...ADAPTERS],
      outbase: "src",
      outdir: OUT,
      format: "esm",
      splitting: true,
      chunkNames: "parts/[name]-[hash]",
      plugins: [builtinImports, ...inPlace],
    }),
    build({
      ...{ ...shared, entryPoints: ["src/index.ts"], outfile: join(OUT, "index.cjs"), format: "cjs" },
      plugins: inPlace,
    }),
    build({
      ...{ ...shared, entryPoints: ADAPTERS, outbase: "src", outdir: OUT, format: "cjs" },
      ...{ outExtension: { ".js": ".cjs" }, plugins: [libraryBeside] },
    }),
  ]);
  const inputs = {
    ...modules.metafile.inputs,
    ...thread.metafile.inputs,
    ...host.metafile.inputs,
    ...inPage,
  };
  writeFileSync(join(DIST, "LICENSES"), licensesOf({ inputs }));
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
  return `Ringhold contains these packages.\n\n${texts.join(`\n${"-".repeat(80)}\n\n`)}`;
}

/** The types that a program can name, for ES modules and for CommonJS. */
function buildTypes(): void {
  const all = join(ROOT, "node_modules", ".types");
  execFileSync(join(ROOT, "node_modules", ".bin", "tsc"), ["-p", "src", "--outDir", all], {
    stdio: "inherit",
  });
  const waiting = ["index.d.ts", ...ADAPTERS.map((path) => path.replace(/^src\/(.*)ts$/, "$1d.ts"))];
  for (const file of waiting) {
    const text = readFileSync(join(all, file), "utf8");
    for (const [, path] of text.matchAll(RELATIVE_IMPORT)) {
      const target = join(dirname(file), `${path}.d.ts`);
      if (!waiting.includes(target)) waiting.push(target);
    }
    mkdirSync(dirname(join(OUT, file)), { recursive: true });
    writeFileSync(join(OUT, file), text.replaceAll(RELATIVE_IMPORT, '"$1.js"'));
    writeFileSync(join(OUT, file.replace(/ts$/, "cts")), text.replaceAll(RELATIVE_IMPORT, '"$1.cjs"'));
  }
  rmSync(all, { recursive: true });
}

const RELATIVE_IMPORT = /"(\.[^"]+)\.ts"/g;

rmSync(DIST, { recursive: true, force: true });
await buildScripts();
if (!process.argv.includes("--scripts")) buildTypes();
