// msgpackr's `no-eval` build has the API of the main one, but no type declarations.

declare module "msgpackr/index-no-eval" {
  export const addExtension: typeof import("msgpackr").addExtension;
  export const Packr: typeof import("msgpackr").Packr;
  export const Unpackr: typeof import("msgpackr").Unpackr;
}
