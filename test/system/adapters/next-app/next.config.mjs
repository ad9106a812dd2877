// Extends the configuration from the manual. next.spec.mjs copies that and its two cache handlers here.
import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";
import manual from "./manual.config.mjs";

const { version } = createRequire(import.meta.url)("next/package.json");
const root = fileURLToPath(new URL("..", import.meta.url));
const { cacheComponents: _, cacheHandlers, ...rest } = manual;

export default version.startsWith("15.")
  ? { ...rest, experimental: { useCache: true, cacheHandlers }, outputFileTracingRoot: root }
  : { ...manual, partialPrefetching: true, turbopack: { root } };
