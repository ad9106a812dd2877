// Outgoing TCP connections with a shared read buffer. By default Node allocates 64 KiB per read, shrinks it
// and passes it through a stream. Here all sockets read into one buffer and the data is copied out at once.
// Accepted sockets have no such option.

import { connect, type Socket, type TcpNetConnectOpts } from "node:net";

/**
 * The shared read buffer, which holds no data between reads. It is larger than most frames, because `ws`
 * copies a frame that arrives in several reads once more.
 */
const buffer = Buffer.allocUnsafeSlow(1024 * 1024);

/** Like `net.connect`, but nothing is buffered: the caller must listen for `data` from the start. */
export function connectPlain(options: TcpNetConnectOpts): Socket {
  const { host, port, lookup, autoSelectFamilyAttemptTimeout } = options;
  const callback = (length: number): boolean => {
    const chunk = Buffer.allocUnsafe(length);
    buffer.copy(chunk, 0, 0, length);
    socket.emit("data", chunk);
    return true;
  };
  const socket = connect({
    host,
    port,
    lookup,
    autoSelectFamilyAttemptTimeout,
    onread: { buffer, callback },
  });
  return socket;
}
