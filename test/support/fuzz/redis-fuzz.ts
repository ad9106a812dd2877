// Fuzzes the Redis server by sending mutated requests over real sockets. After each batch, a valid request on
// another connection must get the correct reply. The same seed sends the same bytes.

import { connect, type Socket } from "node:net";
import { Prng } from "../../../src/base/hashing/prng.ts";
import { COMMANDS } from "../../../src/redis/protocol/command-table.ts";

/** The result of a fuzz run. */
export interface FuzzReport {
  readonly requests: number;
  readonly connections: number;
  /** Wrong or missing replies to valid requests. The run passed if this is empty. */
  readonly wrong: readonly string[];
  /** The peak growth of the node's resident memory since the start, in bytes, as measured by `rss`. */
  readonly growthBytes: number;
}

export interface FuzzOptions {
  readonly port: number;
  readonly seed: number;
  readonly requests: number;
  /** Resident bytes of the process under test. */
  rss(): number;
}

/** The maximum number of requests sent on one connection. */
const BATCH_MAX = 64;
/** The number of fuzzed connections between two checks with valid requests. */
const CONNECTIONS_BETWEEN = 16;
/** Commands that the fuzzer does not send, because they would disrupt the test itself. */
const SPARED = new Set(["flushall", "flushdb", "keys", "subscribe", "psubscribe"]);
const NAMES = [...COMMANDS.keys()].filter((name) => !SPARED.has(name));
const EDGES = [
  ...[
    "",
    "0",
    "-1",
    "1",
    "9223372036854775807",
    "-9223372036854775808",
    "9223372036854775808",
    "1e308",
    "nan",
    "inf",
  ],
  ...[
    "NX",
    "XX",
    "GT",
    "LT",
    "EX",
    "PX",
    "EXAT",
    "PXAT",
    "GET",
    "KEEPTTL",
    "PERSIST",
    "MATCH",
    "COUNT",
    "TYPE",
    "AUTH",
  ],
  ...["*", "[", "[^", "\\", "*".repeat(200), "{", "{}", "\u0000", "\ud800", "é", "__proto__", "constructor"],
  "x".repeat(1_100),
];

/** @throws {Error} when the Redis port cannot be reached at all */
export async function fuzz({ port, seed, requests, rss }: FuzzOptions): Promise<FuzzReport> {
  const prng = new Prng(seed);
  const startBytes = rss();
  const wrong: string[] = [];
  let growthBytes = 0;
  let connections = 0;
  let sent = 0;
  const honest = new HonestClient(port);
  await honest.open();
  while (sent < requests) {
    const parts: Buffer[] = [];
    // A malformed request closes the connection, so it ends the batch. The node then runs all earlier
    // requests.
    for (let isLast = false; !isLast && parts.length < BATCH_MAX && sent < requests; sent++) {
      isLast = prng.below(8) === 0;
      parts.push(isLast ? malformed(prng) : odd(prng));
    }
    await send(port, Buffer.concat(parts));
    connections++;
    if (connections % CONNECTIONS_BETWEEN !== 0) continue;
    const problem = await honest.check(sent);
    if (problem !== undefined) wrong.push(problem);
    if (wrong.length > 10) break;
    growthBytes = Math.max(growthBytes, rss() - startBytes);
  }
  honest.close();
  return { requests: sent, connections, wrong, growthBytes };
}

/** Returns a well-formed request whose arguments are mostly invalid for its command. */
function odd(prng: Prng): Buffer {
  const args = [pick(prng, NAMES)];
  for (let count = prng.below(6); count > 0; count--) {
    args.push(prng.below(3) === 0 ? pick(prng, EDGES) : `key:${prng.below(50)}`);
  }
  // Run one in ten commands from a Lua script.
  if (prng.below(10) === 0) args.unshift("eval", "return redis.pcall(unpack(ARGV))", "0");
  return encode(args.map((arg) => Buffer.from(arg)));
}

/** Returns a malformed request: with flipped bits, truncated, spliced, or with an invalid length. */
function malformed(prng: Prng): Buffer {
  const bytes = odd(prng);
  switch (prng.below(4)) {
    case 0:
      bytes[prng.below(bytes.length)]! ^= 1 << prng.below(8);
      return bytes;
    case 1:
      return bytes.subarray(0, prng.below(bytes.length));
    case 2:
      return Buffer.concat([bytes.subarray(prng.below(bytes.length)), bytes]);
    default:
      return Buffer.from(
        bytes.toString("latin1").replace(/\d+/, () => pick(prng, EDGES)),
        "latin1",
      );
  }
}

function encode(args: readonly Buffer[]): Buffer {
  const parts = args.flatMap((arg) => [Buffer.from(`$${arg.length}\r\n`), arg, Buffer.from("\r\n")]);
  return Buffer.concat([Buffer.from(`*${args.length}\r\n`), ...parts]);
}

function pick<T>(prng: Prng, items: readonly T[]): T {
  return items[prng.below(items.length)]!;
}

/** Sends the bytes on a new connection, and waits until that connection closes. */
function send(port: number, bytes: Buffer): Promise<void> {
  return new Promise((resolve) => {
    const socket = connect({ port, host: "127.0.0.1" });
    socket.on("error", () => {});
    socket.on("data", () => {});
    socket.on("close", () => resolve());
    // Half-close at once. The replies to mutated requests are not checked.
    socket.end(bytes);
    socket.setTimeout(2_000, () => socket.destroy());
  });
}

/** A well-behaved client that sends valid requests, and checks the replies. */
class HonestClient {
  readonly #port: number;
  #socket: Socket | undefined;
  #waiting: ((reply: string) => void) | undefined;
  #buffer = "";

  constructor(port: number) {
    this.#port = port;
  }

  async open(): Promise<void> {
    const socket = connect({ port: this.#port, host: "127.0.0.1" });
    this.#socket = socket;
    socket.on("error", () => {});
    socket.on("data", (chunk) => {
      this.#buffer += chunk.toString("latin1");
      if (/PONG-\d+\r\n$/.test(this.#buffer)) this.#waiting?.(this.#buffer);
    });
    await new Promise<void>((resolve, reject) => {
      socket.once("connect", () => resolve());
      socket.once("error", reject);
    });
  }

  /** Runs one round of valid requests. Returns a description of the problem, or `undefined` on success. */
  async check(round: number): Promise<string | undefined> {
    // Reconnect if needed, because a fuzzed CLIENT KILL may have closed this connection.
    if (this.#socket?.destroyed !== false) await this.open();
    this.#buffer = "";
    const [key, value] = [`honest:${round}`, `value-${round}`];
    const asked = [
      ["SET", key, value],
      ["GET", key],
      ["DEL", key],
      ["GET", key],
      ["ECHO", `PONG-${round}`],
    ];
    const expected = `+OK\r\n$${value.length}\r\n${value}\r\n:1\r\n$-1\r\n$${5 + String(round).length}\r\nPONG-${round}\r\n`;
    const reply = await new Promise<string>((resolve) => {
      const onClose = (): void => resolve("closed");
      this.#waiting = (text) => {
        this.#socket?.off("close", onClose);
        resolve(text);
      };
      setTimeout(() => resolve(`nothing within 5 s, but ${JSON.stringify(this.#buffer)}`), 5_000).unref();
      this.#socket?.write(Buffer.concat(asked.map((args) => encode(args.map((arg) => Buffer.from(arg))))));
      this.#socket?.once("close", onClose);
    });
    if (reply === expected || reply === "closed") return undefined;
    return `after ${round} requests: ${JSON.stringify(reply)}`;
  }

  close(): void {
    this.#socket?.destroy();
  }
}
