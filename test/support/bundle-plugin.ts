// A Vite plugin that bundles a test file with everything that it imports from this repository. Vitest's own
// module runner turns each use of an imported name into a getter call, which the simulator pays for on every
// event. In a bundle they are plain variables. Source maps keep stack traces pointing at the sources.
//
// A bundled test cannot mock modules, and `import.meta.url` is the test file's in every module.

import { readFile } from "node:fs/promises";
import { build, type Plugin as EsbuildPlugin } from "esbuild";
import type { Plugin } from "vitest/config";
import { isScaled, scaleSource } from "../sim/scaled/constants.ts";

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
    async load(path) {
      if (!path.endsWith(".test.ts")) return undefined;
      const { outputFiles } = await build({
        entryPoints: [path],
        // Never written: it makes the paths in the source map relative to the test file.
        outfile: `${path}.js`,
        write: false,
        bundle: true,
        packages: "external",
        platform: "node",
        format: "esm",
        target: "node20.19",
        sourcemap: "external",
        sourcesContent: false,
        plugins: isScaledDown ? [scaleDown] : [],
      });
      const textOf = (ending: string) => outputFiles.find((file) => file.path.endsWith(ending))!.text;
      return { code: textOf(".js"), map: textOf(".map") };
    },
  };
}
