// The messages between the host of a local cache and the application's processes: one line each.
// Processes of different releases may meet during a deploy, so fields may be added but not changed.

import type { Socket } from "node:net";
import type { CacheError } from "../base/errors.ts";
import type { NodeOptions } from "../server/options.ts";

/** What a candidate for host needs. A background process gets it as its argument. */
export interface HostPlan {
  readonly application: string;
  readonly folder: string;
  readonly node: Pick<
    NodeOptions,
    "cluster" | "memory" | "valueBytesMax" | "data" | "snapshotEvery" | "write" | "read"
  >;
}

/** A background process's output: empty once the election is over, or why its node did not start. */
export interface StartReport {
  readonly error?: Pick<CacheError, "code" | "message" | "details">;
}

/** A client's first message. A rival candidate connects too, but sends nothing. */
export const HELLO = "hello\n";
/** A client's second message, sent by `close()`. The host answers by closing the connection. */
export const GOODBYE = "goodbye\n";

/** The host's answer to {@link HELLO}: how to connect to its node. */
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
