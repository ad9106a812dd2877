// msgpackr's `no-eval` build has the API of the main one, but no type declarations.

declare module "msgpackr/index-no-eval" {
  export { addExtension, Packr, Unpackr } from "msgpackr";
}
