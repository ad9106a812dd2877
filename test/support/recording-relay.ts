// A TCP relay in front of a node, which records what its clients send.

import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import type { TestContext } from "vitest";

/** Starts a relay to `target` (`host:port` on loopback), which stops listening when the test finishes. */
export async function recordingRelay(
  { onTestFinished }: Pick<TestContext, "onTestFinished">,
  target: string,
): Promise<{ readonly address: string; sent(): string }> {
  let sent = "";
  const server = createServer((client) => {
    const node = connect(Number(target.split(":")[1]), "127.0.0.1");
    client.on("data", (chunk: Buffer) => {
      sent += chunk.toString("latin1");
    });
    client.on("error", () => node.destroy()).pipe(node);
    node.on("error", () => client.destroy()).pipe(client);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  return { address: `127.0.0.1:${(server.address() as AddressInfo).port}`, sent: () => sent };
}
