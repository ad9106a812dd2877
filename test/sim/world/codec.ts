// Passes frames through the real wire codec, and checks that decoding returns what was encoded.

import { isDeepStrictEqual } from "node:util";
import type { Message, Path } from "../../../src/core/messages/message.ts";
import { Violation } from "../checkers/violation.ts";

/** What kind of process is at an end of a connection. */
export type Role = "node" | "client";

export interface Codec {
  encode(messages: readonly Message[]): Uint8Array;
  /** @throws {Violation} when the bytes cannot be decoded */
  decode(bytes: Uint8Array, path: Path, from: Role): readonly Message[];
  /** Whether messages may have fields that are not encoded, as the Redis server's do. @default false */
  readonly dropsFields?: boolean;
}

/** A frame in transit. */
export interface Frame {
  readonly messages: readonly Message[];
  /** The encoded frame; `undefined` if this frame bypasses the codec. */
  readonly bytes: Uint8Array | undefined;
}

/** Every n-th frame is decoded again and compared with the original messages. */
export const COMPARED_EVERY = 16;

/**
 * Encodes and decodes messages with the given codec. Encoding takes a quarter of a run's time, so long
 * campaigns may set `every` to encode only every n-th frame.
 */
export class CheckedCodec {
  readonly #codec: Codec;
  readonly #every: number;
  #frames = 0;

  constructor(codec: Codec, every = 1) {
    this.#codec = codec;
    this.#every = every;
  }

  /** @throws {Violation} when the bytes do not decode to the same messages. */
  encode(messages: readonly Message[], path: Path, from: Role): Frame {
    const frame = this.#frames++;
    if (frame % this.#every !== 0) return { messages, bytes: undefined };
    const bytes = this.#codec.encode(messages);
    if (frame % COMPARED_EVERY === 0 && this.#codec.dropsFields !== true) {
      const back = this.#codec.decode(bytes, path, from);
      if (!isDeepStrictEqual(back, messages)) {
        throw new Violation("codec", `${describe(messages)} came back as ${describe(back)}`);
      }
    }
    return { messages, bytes };
  }

  decode({ messages, bytes }: Frame, path: Path, from: Role): readonly Message[] {
    return bytes === undefined ? messages : this.#codec.decode(bytes, path, from);
  }

  sizeOf({ messages, bytes }: Frame): number {
    return (bytes ?? this.#codec.encode(messages)).length;
  }
}

function describe(messages: readonly Message[]): string {
  return JSON.stringify(messages, (_key, value: unknown) =>
    value instanceof Uint8Array ? `bytes(${value.join(",")})` : value,
  ).slice(0, 2000);
}
