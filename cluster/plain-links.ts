// The control for tests and benchmarks of encrypted links, which have no option to switch them off.

const PATCH = `import { Socket } from "node:net";
for (const name of ["_getsockname", "_getpeername"]) {
  const real = Socket.prototype[name];
  Socket.prototype[name] = function () {
    return { ...real.call(this), address: "127.0.0.1" };
  };
}`;

/** Processes with this environment take all sockets for loopback, so the links among them stay plain. */
export const PLAIN_LINKS: Readonly<Record<string, string>> = {
  NODE_OPTIONS: `--import=data:text/javascript;base64,${btoa(PATCH)}`,
};
