// A Vite plugin that bundles a test file with everything that it imports from this repository. Vitest's own
// module runner turns each use of an imported name into a getter call, which the simulator pays for on every
// event. In a bundle they are plain variables. Node.js loads the bundle itself, because Vite would take
// seconds to transform it. Source maps keep stack traces pointing at the sources.
//
// A bundled test cannot mock modules, and `import.meta.url` is the bundle's in every module.

import { readFile } from "node:fs/promises";
import { join, relative } from "node:path";
import { build, type Plugin as EsbuildPlugin } from "esbuild";
import type { Plugin } from "vitest/config";
import { isScaled, scaleSource } from "../sim/scaled/constants.ts";
import { ROOT } from "./ensure-built.ts";

const scaleDown: EsbuildPlugin = {
  name: "scale-down",
  setup: ({ onLoad }) =>
    onLoad({ filter: /\.ts$/ }, async ({ path }) =>
      isScaled(path)
        ? { contents: scaleSource(path, await readFile(path, "utf8")), loader: "ts" }
        : undefined,
    ),
};

/** Returns the plugin. `isScaledDown` replaces the constants that test/sim/scaled/constants.ts lists. */
export function bundlePlugin({ isScaledDown }: { readonly isScaledDown: boolean }): Plugin {
  return {
    name: "bundle",
    enforce: "pre",
    config: () => ({ test: { server: { deps: { external: [/\.bundle\.js$/] } } } }),
    async load(path) {
      if (!path.endsWith(".test.ts")) return undefined;
      const folder = join(ROOT, ".tools", isScaledDown ? "scaled-down" : "full-size");
      const outfile = join(folder, `${relative(ROOT, path)}.bundle.js`);
      await build({
        entryPoints: [path],
        outfile,
        bundle: true,
        packages: "external",
        platform: "node",
        format: "esm",
        target: "node20.19",
        sourcemap: true,
        sourcesContent: false,
        plugins: isScaledDown ? [scaleDown] : [],
      });
      return `import ${JSON.stringify(outfile)};`;
    },
  };
}
