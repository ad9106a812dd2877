// A real redis-server on a free loopback port, for the programs that record or compare its replies.

import { spawn } from "node:child_process";
import { findFreePorts } from "../../../src/local/free-port.ts";
import { waitFor } from "../../../src/local/wait.ts";

/** Starts a server, runs `use` with its `host:port`, and stops it. The default program is redis-server. */
export async function withRealRedis<T>(
  use: (address: string) => Promise<T>,
  program = "redis-server",
): Promise<T> {
  const [port = 0] = await findFreePorts(1);
  const server = spawn(program, ["--port", String(port), "--bind", "127.0.0.1", "--save", ""]);
  let log = "";
  server.stdout.setEncoding("utf8").on("data", (text: string) => (log += text));
  try {
    // Watch the log for readiness. A probe that binds the port could keep the server from binding it.
    const isReady = () => log.includes("Ready to accept connections");
    await waitFor(isReady, { what: `${program} to listen`, explain: () => log });
    return await use(`127.0.0.1:${port}`);
  } finally {
    server.kill();
  }
}
