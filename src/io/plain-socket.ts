// Connections without TLS that this side opens. Node takes 64 KiB for each read of a socket, gives back what
// was not filled, and passes the rest through a stream. Here all sockets read into one buffer, and what came
// is copied out at once. A server's sockets have no such option.

import { connect, type Socket, type TcpNetConnectOpts } from "node:net";

/** As much as Node reads at a time. Holds nothing between two reads. */
const buffer = Buffer.allocUnsafeSlow(64 * 1024);

/** As `net.connect`, for whoever listens for `data` from the start: nothing is kept for a later reader. */
export function connectPlain({ host, port, lookup }: TcpNetConnectOpts): Socket {
  const callback = (length: number): boolean => {
    const chunk = Buffer.allocUnsafe(length);
    buffer.copy(chunk, 0, 0, length);
    socket.emit("data", chunk);
    return true;
  };
  const socket = connect({ host, port, lookup, onread: { buffer, callback } });
  return socket;
}
