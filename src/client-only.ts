// `ringhold/client`: the public API without `startNode` and `createCache`. A bundler cannot remove the server
// from `require("ringhold")`, because it does not know which exports the program uses.

export { CacheError } from "./base/errors.ts";
export { connect } from "./client/api/cache.ts";
export { loaded } from "./client/load/options.ts";
export type * from "./index.ts";
