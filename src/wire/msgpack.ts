// Ringhold's own instance of msgpackr. msgpackr keeps its extensions in module state, so those that an
// application registers would change what Ringhold stores and sends. Its `no-eval` build has separate state.

/// <reference path="./msgpackr-no-eval.d.ts" />

import * as separate from "msgpackr/index-no-eval";

export const { addExtension, Packr, Unpackr } = separate;
