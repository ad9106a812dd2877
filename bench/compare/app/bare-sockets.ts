// The lower bound for the `app` benchmark: three Node.js TCP servers that only echo. A get sends 256 bytes to
// one server. A set sends them to all three, and waits for two replies. The client writes once per server in
// each event-loop iteration. Nothing is encoded or stored.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { killAll, type Servers } from "../../../src/benchmarks/peers/start-servers.ts";

const MESSAGE_BYTES = 256;
const ZEROS = Buffer.alloc(1_024 * MESSAGE_BYTES);

const ECHO_SERVER = `
const echo = (socket) => socket.on("data", (data) => socket.write(data)).on("error", () => {});
const server = require("node:net").createServer({ noDelay: true }, echo);
server.listen(0, "127.0.0.1", () => process.send(server.address().port));
process.on("disconnect", () => process.exit());`;

export async function startEchoServers(): Promise<Servers> {
  const children = [0, 1, 2].map(() =>
    spawn(process.execPath, ["--input-type=commonjs", "--eval", ECHO_SERVER], {
      stdio: ["ignore", "ignore", "inherit", "ipc"],
    }),
  );
  const ports = await Promise.all(children.map((child) => once(child, "message")));
  return {
    addresses: ports.map(([port]) => `127.0.0.1:${port}`),
    pids: children.map(({ pid }) => pid!),
    stop: () => killAll(children),
  };
}

type Call = () => Promise<void>;

export function connectSockets(addresses: readonly string[]): { get: Call; set: Call; increment: Call } {
  const links = addresses.map((address) => new EchoLink(address));
  let isFlushDue = false;
  const flush = (): void => {
    isFlushDue = false;
    for (const link of links) link.flush();
  };
  const ask = (link: EchoLink, done: () => void): void => {
    link.ask(done);
    if (!isFlushDue) setImmediate(flush);
    isFlushDue = true;
  };
  const get: Call = () => new Promise((done) => ask(links[Math.floor(Math.random() * links.length)]!, done));
  const set: Call = () =>
    new Promise((done) => {
      let answers = 0;
      for (const link of links) ask(link, () => ++answers === 2 && done());
    });
  return { get, set, increment: set };
}

class EchoLink {
  readonly #socket: Socket;
  readonly #waiting: (() => void)[] = [];
  #unsent = 0;
  #receivedBytes = 0;

  constructor(address: string) {
    const [host, port] = address.split(":");
    const onread = { buffer: Buffer.alloc(65_536), callback: (size: number) => this.#receive(size) };
    this.#socket = connect({ host: host!, port: Number(port), noDelay: true, onread });
  }

  ask(done: () => void): void {
    this.#waiting.push(done);
    this.#unsent++;
  }

  flush(): void {
    if (this.#unsent > 0) this.#socket.write(ZEROS.subarray(0, this.#unsent * MESSAGE_BYTES));
    this.#unsent = 0;
  }

  #receive(size: number): boolean {
    this.#receivedBytes += size;
    for (; this.#receivedBytes >= MESSAGE_BYTES; this.#receivedBytes -= MESSAGE_BYTES)
      this.#waiting.shift()?.();
    return true;
  }
}
