// The load of the `express` table: logged-in visitors.

import { once } from "node:events";
import { Agent, get, type IncomingMessage } from "node:http";

const VISITORS = 200;
const PRODUCTS = 300;

export class Visitors {
  readonly #port: number;
  readonly #agent = new Agent({ keepAlive: true });
  readonly #cookies: string[] = [];
  #sent = 0;

  constructor(port: number) {
    this.#port = port;
  }

  async logIn(): Promise<void> {
    for (let visitor = 0; visitor < VISITORS; visitor++) {
      const { headers } = await this.#get("/login", visitor);
      this.#cookies.push(headers["set-cookie"]?.[0]?.split(";")[0] ?? "");
    }
  }

  /** Requests the next visitor's next product page. Rejects unless its status is 200. */
  browse(): Promise<unknown> {
    return this.#get(`/${(this.#sent * 7) % PRODUCTS}`, this.#sent++ % VISITORS);
  }

  async #get(path: string, visitor: number): Promise<IncomingMessage> {
    const headers = { "x-user": visitor, cookie: this.#cookies[visitor] ?? "" };
    const request = get({ host: "127.0.0.1", port: this.#port, path, headers, agent: this.#agent });
    const [response] = (await once(request, "response")) as [IncomingMessage];
    await once(response.resume(), "end");
    if (response.statusCode !== 200) throw new Error(`GET ${path} returned ${response.statusCode}`);
    return response;
  }
}
