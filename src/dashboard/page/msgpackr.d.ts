// Type declarations for msgpackr's `no-eval` build, which has none. The dashboard uses that build because its
// Content Security Policy forbids `eval`.

declare module "msgpackr/unpack-no-eval" {
  /** Registers an extension type: `read` receives the decoded payload, and `unpack` its raw bytes. */
  export function addExtension(extension: {
    readonly type: number;
    read?(value: readonly unknown[]): unknown;
    unpack?(bytes: Uint8Array): unknown;
  }): void;
  export class Unpackr {
    constructor(options: { readonly useRecords: boolean; readonly mapsAsObjects: boolean });
    unpack(bytes: Uint8Array): unknown;
  }
}
