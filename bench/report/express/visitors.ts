// The load of the `express` benchmark: logged-in visitors, whose requests a few callers make back to back.

import { once } from "node:events";
import { Agent, get, type IncomingMessage } from "node:http";

const VISITORS = 200;
const CALLERS = 8;
const PRODUCTS = 300;

export class Visitors {
  /** Requests without a response, or with another status than 200. */
  failed = 0;
  readonly #port: number;
  readonly #callers: number;
  readonly #agent = new Agent({ keepAlive: true });
  readonly #cookies: string[] = [];
  #sent = 0;

  constructor(port: number, callers = CALLERS) {
    this.#callers = callers;
    this.#port = port;
  }

  async logIn(): Promise<void> {
    for (let visitor = 0; visitor < VISITORS; visitor++) {
      const { headers } = await this.#get("/login", visitor);
      this.#cookies.push(headers["set-cookie"]?.[0]?.split(";")[0] ?? "");
    }
  }

  /** Requests product pages for this long, and returns how many succeeded. */
  async browse(seconds: number): Promise<number> {
    const [before, endMs] = [this.#sent - this.failed, performance.now() + 1_000 * seconds];
    const call = async (): Promise<void> => {
      while (performance.now() < endMs)
        await this.#get(`/${(this.#sent * 7) % PRODUCTS}`, this.#sent++ % VISITORS).catch(
          () => this.failed++,
        );
    };
    await Promise.all(Array.from({ length: this.#callers }, call));
    return this.#sent - this.failed - before;
  }

  async #get(path: string, visitor: number): Promise<IncomingMessage> {
    const headers = { "x-user": visitor, cookie: this.#cookies[visitor] ?? "" };
    const request = get({ host: "127.0.0.1", port: this.#port, path, headers, agent: this.#agent });
    const [response] = (await once(request, "response")) as [IncomingMessage];
    if (response.statusCode !== 200) this.failed++;
    await once(response.resume(), "end");
    return response;
  }
}
