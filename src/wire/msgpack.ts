// Ringhold's own instance of msgpackr. msgpackr keeps its extensions in module state, so those that an
// application registers would change what Ringhold stores and sends. Its `no-eval` build has separate state.

/// <reference path="./msgpackr-no-eval.d.ts" />

import * as separate from "msgpackr/index-no-eval";

// Inferred types cannot be emitted inside `node_modules`, where Bun builds a Git dependency.
export const addExtension: typeof separate.addExtension = separate.addExtension;
export const Packr: typeof separate.Packr = separate.Packr;
export const Unpackr: typeof separate.Unpackr = separate.Unpackr;
