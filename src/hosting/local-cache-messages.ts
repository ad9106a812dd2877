// The messages between the host of a local cache and the application's processes: one line each.
// Processes of different releases may meet during a deploy, so fields may be added but not changed.

import type { Socket } from "node:net";
import type { CacheError } from "../base/errors.ts";
import type { NodeOptions } from "../server/options.ts";

/** The settings for hosting the local cache. The background process gets them as a JSON argument. */
export interface HostPlan {
  readonly application: string;
  readonly folder: string;
  readonly node: Pick<
    NodeOptions,
    "cluster" | "memory" | "valueBytesMax" | "data" | "snapshotEvery" | "write" | "read"
  >;
}

/** The JSON object that the background process prints after startup. `error` is set if its node failed. */
export interface StartReport {
  readonly error?: Pick<CacheError, "code" | "message" | "details">;
}

/** A client's first message to the local cache's process, which replies with its address and secret. */
export const HELLO = "hello\n";
/** Sent by a client's `close()` to the local cache's process, which then closes the connection. */
export const GOODBYE = "goodbye\n";

/** The reply to {@link HELLO}: the address and secret of the local cache's node. */
export interface Greeting {
  readonly address: string;
  readonly secret: string;
}

export function encodeLine(message: Greeting | StartReport): string {
  return `${JSON.stringify(message)}\n`;
}

/** Resolves to the first message on the socket; to `undefined` if it closes before that. */
export function readLine<T extends Greeting | StartReport>(socket: Socket): Promise<T | undefined> {
  return new Promise<string | undefined>((resolve) => {
    let text = "";
    socket.setEncoding("utf8").on("data", (part: string) => {
      text += part;
      if (text.endsWith("\n")) resolve(text);
    });
    socket.once("close", () => resolve(undefined));
  }).then((line) => (line === undefined ? undefined : (JSON.parse(line) as T)));
}
