// A proxy that `run.sh` puts between Redis' own test suite and a node. It accepts and ignores the settings
// for collection encodings, because a node has only one encoding. It forwards all other requests unchanged.

import { connect as connectTcp, createServer, type Socket } from "node:net";
import { Request } from "../../../src/redis/protocol/request.ts";
import { RequestError, RequestParser } from "../../../src/redis/protocol/request-parser.ts";
import { replyEnd } from "./reply-end.ts";

const ENCODING_SETTING = /^(?:hash|set|zset)-max-\w+-(?:entries|value)$/;
const LIMITS = { argumentsMax: 65_536, argumentBytesMax: 2 ** 24, requestBytesMax: 2 ** 26 };

class Passage {
  readonly #client: Socket;
  readonly #server: Socket;
  readonly #parser = new RequestParser(LIMITS);
  #replies = "";
  #onReply: () => void = () => {};
  #isBusy = false;

  constructor(client: Socket, serverPort: number) {
    this.#client = client;
    this.#server = connectTcp(serverPort, "127.0.0.1");
    this.#server.on("data", (chunk) => {
      this.#replies += chunk.toString("latin1");
      this.#onReply();
    });
    this.#server.on("close", () => {
      client.destroy();
      this.#onReply();
    });
    for (const socket of [client, this.#server]) socket.on("error", () => {});
    client.on("close", () => this.#server.destroy());
    client.on("data", (chunk: Buffer) => {
      this.#parser.push(chunk);
      void this.#work();
    });
  }

  /** Handles the queued requests one at a time, in order. */
  async #work(): Promise<void> {
    if (this.#isBusy) return;
    this.#isBusy = true;
    for (let next = this.#parser.next(); next instanceof Request; next = this.#parser.next())
      await this.#handle(next.all);
    if (this.#parser.next() instanceof RequestError) this.#client.destroy();
    this.#isBusy = false;
  }

  async #handle(request: readonly Buffer[]): Promise<void> {
    const [name, key, ...items] = request.map(String);
    if (name?.toLowerCase() === "config" && ENCODING_SETTING.test(items[0] ?? "")) {
      this.#client.write(key === "set" ? "+OK\r\n" : `*2\r\n+${items[0]}\r\n+128\r\n`);
      return;
    }
    const parts = request.flatMap((arg) => [Buffer.from(`$${arg.length}\r\n`), arg, Buffer.from("\r\n")]);
    this.#server.write(Buffer.concat([Buffer.from(`*${request.length}\r\n`), ...parts]));
    this.#client.write(await this.#reply(), "latin1");
  }

  async #reply(): Promise<string> {
    for (;;) {
      const end = replyEnd(this.#replies, 0);
      if (end > 0) {
        const reply = this.#replies.slice(0, end);
        this.#replies = this.#replies.slice(end);
        return reply;
      }
      if (this.#server.destroyed) return "";
      await new Promise<void>((resolve) => {
        this.#onReply = resolve;
      });
    }
  }
}

const [redis = ""] = process.argv.slice(2);
const server = createServer((socket) => new Passage(socket, Number(redis.split(":").at(-1))));
server.listen(0, "127.0.0.1", () => {
  const address = server.address();
  console.log(typeof address === "object" ? address?.port : "");
});
