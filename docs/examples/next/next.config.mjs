// Replaces the caches that each Next.js server keeps for itself with one that all servers share.

import { fileURLToPath } from "node:url";

const fileOf = (name) => fileURLToPath(new URL(name, import.meta.url));

export default {
  cacheComponents: true,
  partialPrefetching: true,
  cacheHandlers: { default: fileOf("component-handler.mjs"), remote: fileOf("component-handler.mjs") },
  cacheHandler: fileOf("page-handler.mjs"),
  cacheMaxMemorySize: 0,
  // Otherwise Next.js takes the enclosing repository for the project.
  turbopack: { root: fileOf(".") },
};
