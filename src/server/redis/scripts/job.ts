// What goes to the thread that runs scripts, and what comes back. A run is a function of its job: it reads
// what it was given, and what it would change comes back with its reply. Where something is missing, the run
// is for nothing, and is done again with it.

import type { GetReply } from "../../../core/messages/replies.ts";
import type { Access } from "../../../io/link.ts";
import type { Left } from "../atomic/key-view.ts";
import type { Protocol } from "../protocol/reply.ts";

export interface ScriptJob {
  readonly id: number;
  /** Of its text, in hexadecimal. */
  readonly sha: string;
  /** One character a byte, like keys and arguments. */
  readonly source: string;
  /** Without them it is only compiled. */
  readonly run: ScriptRun | undefined;
}

export interface ScriptRun {
  readonly keys: readonly string[];
  readonly args: readonly string[];
  /** What is under the keys that it may read, as far as that is known. */
  readonly entries: ReadonlyMap<string, GetReply>;
  /** How many connections of this node would get what is published on a channel, as far as that is known. */
  readonly receivers: ReadonlyMap<string, number>;
  readonly nowMs: number;
  /** Of the random numbers: a run that is done again has the same ones. */
  readonly seed: number;
  readonly valueBytesMax: number;
  readonly isReadOnly: boolean;
  readonly access: Access | undefined;
  readonly protocol: Protocol;
}

/** A message that is published once what the script leaves is written. */
export interface Published {
  readonly channel: Uint8Array;
  readonly payload: Uint8Array;
}

export type ScriptResult = { readonly id: number } & (
  | {
      readonly kind: "done";
      /** As it goes to the client. */
      readonly reply: Uint8Array;
      readonly left: ReadonlyMap<string, Left>;
      readonly published: readonly Published[];
      readonly logged: readonly string[];
    }
  /** It read a key, or published on a channel, that the job says nothing of. */
  | { readonly kind: "missing"; readonly keys: readonly string[]; readonly channels: readonly string[] }
  /** An error reply, one character a byte. */
  | { readonly kind: "failed"; readonly text: string }
);
