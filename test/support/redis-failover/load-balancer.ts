// One address for all nodes, like a Kubernetes Service whose probes have not noticed anything yet.

import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { onTestFinished } from "vitest";

/** Relays each new connection to the port that `choose` returns, until the test ends. Returns its port. */
export async function startLoadBalancer(choose: () => number): Promise<number> {
  const options = { allowHalfOpen: true, noDelay: true };
  const server = createServer(options, (client) => {
    const node = connect({ ...options, host: "127.0.0.1", port: choose() });
    client.on("error", () => node.destroy()).pipe(node);
    node.on("error", () => client.destroy()).pipe(client);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}
