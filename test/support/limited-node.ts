// Runs a node as a separate process, for tests of operating system limits. It prints the node's address.

import { openServer } from "../../src/server/node.ts";

const server = await openServer({ listen: "127.0.0.1:0", memory: "16mb", name: "limited" });
process.stdout.write(`${server.address}\n`);
