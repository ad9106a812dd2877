// A real redis-server on a free loopback port, for the programs that record or compare its replies.

import { spawn } from "node:child_process";
import { findFreePorts, isPortFree } from "../../src/local/free-port.ts";
import { waitFor } from "../../src/local/wait.ts";

/**
 * Runs `use` with the server's `host:port`, and stops the server. By default it is redis-server, from the
 * path.
 */
export async function withRealRedis<T>(
  use: (address: string) => Promise<T>,
  program = "redis-server",
): Promise<T> {
  const [port = 0] = await findFreePorts(1);
  const server = spawn(program, ["--port", String(port), "--bind", "127.0.0.1", "--save", ""]);
  try {
    await waitFor(async () => !(await isPortFree(port)), { what: "redis-server to listen" });
    return await use(`127.0.0.1:${port}`);
  } finally {
    server.kill();
  }
}
