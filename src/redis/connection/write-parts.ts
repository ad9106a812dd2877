// Writes the buffers of a `ReplyWriter` to a socket, and frees the large ones afterwards.
//
// A buffer that waits for a slow client grows old, and V8 collects old buffers only after 64 MiB more have
// piled up. A transfer moves the memory to a young object, which the next minor collection frees.

import type { Socket } from "node:net";
import { KEPT_BYTES_MAX } from "../protocol/reply.ts";

export function writeParts(socket: Socket, parts: readonly Buffer[]): void {
  if (parts.length > 1) socket.cork();
  for (const part of parts) {
    // Only small buffers are shared with other replies.
    if (part.length <= KEPT_BYTES_MAX) socket.write(part);
    else socket.write(part, () => structuredClone(undefined, { transfer: [part.buffer as ArrayBuffer] }));
  }
  if (parts.length > 1) socket.uncork();
}
