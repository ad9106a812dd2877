// `ringhold/client`: the public API without `startNode` and `createCache`, for small bundles. A bundler
// cannot remove the unused server code from `require("ringhold")` by itself.

export { CacheError } from "./base/errors.ts";
export { connect } from "./client/connect.ts";
export { loaded } from "./client/features/loading/options.ts";
export type * from "./index.ts";
