import { createHash } from "node:crypto";
import { once } from "node:events";
import { request } from "node:http";
import { type AddressInfo, connect, type Socket } from "node:net";
import { afterEach, describe, expect, test } from "vitest";
import { type PageSources, pageAnswer } from "../../../../src/server/dashboard/routes.ts";
import {
  createHttpServer,
  type HttpPages,
  type PageRequest,
  servePages,
} from "../../../../src/server/observability/http.ts";
import { createLogger } from "../../../../src/server/observability/logger.ts";
import { Credentials } from "../../../../src/server/security/credentials.ts";
import { Secret } from "../../../../src/server/security/secret.ts";
import { hasProgram, run } from "../../../support/programs.ts";

const PAGES: HttpPages = {
  health: () => ({ isGood: true, verdict: "ok" }),
  ready: () => ({ isGood: false, verdict: "not ready", line: "not ready: starting" }),
  safe: async () => ({ isGood: true, verdict: "SAFE" }),
  status: () => ({ id: "n1" }),
  metrics: () => "ringhold_ready 0\n",
};
const SECRET = "a secret of sixteen or more bytes: ü";

/** A Python script that fetches a page. Its HTTP library sends credentials only after a 401 challenge. */
const PYTHON_LOGIN = `
import sys, urllib.request as http
passwords = http.HTTPPasswordMgrWithDefaultRealm()
passwords.add_password(None, sys.argv[1], "default", sys.argv[2])
opener = http.build_opener(http.ProxyHandler({}), http.HTTPBasicAuthHandler(passwords))
print(opener.open(sys.argv[1]).read().decode(), end="")
`;

const undo: (() => void)[] = [];
afterEach(() => {
  for (const step of undo.splice(0).reverse()) step();
});

async function listen(
  options: {
    secret?: string;
    connectionsMax?: number;
    pages?: Partial<HttpPages>;
    onWrong?: () => void;
    onSocket?: (socket: Socket) => void;
  } = {},
): Promise<number> {
  const server = createHttpServer({ tls: undefined, connectionsMax: options.connectionsMax ?? 100 });
  const secret = options.secret === undefined ? undefined : new Secret(options.secret);
  const sources = { secret, secretFile: undefined, usersFile: undefined, tls: undefined };
  const credentials = new Credentials(sources, createLogger("silent", "n1"));
  servePages(
    server,
    { ...PAGES, ...options.pages },
    {
      isSecured: credentials.isSecured,
      accessOf: (name, given) => credentials.accessOf(name, given, "http"),
      accessProved: (proof) => credentials.accessProved(proof),
      onWrongSecret: () => options.onWrong?.(),
    },
  );
  undo.push(() => {
    server.close();
    server.closeAllConnections();
  });
  server.on("connection", (socket: Socket) => options.onSocket?.(socket));
  await once(server.listen(0, "127.0.0.1"), "listening");
  return (server.address() as AddressInfo).port;
}

interface Answer {
  readonly status: number;
  readonly headers: Record<string, unknown>;
  readonly body: string;
}

function ask(
  port: number,
  path: string,
  { method = "GET", headers = {} as Record<string, string> } = {},
): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const outgoing = request({ port, path, method, headers, agent: false }, (incoming) => {
      let body = "";
      incoming.setEncoding("utf8");
      incoming.on("data", (chunk: string) => {
        body += chunk;
      });
      incoming.on("end", () =>
        resolve({ status: incoming.statusCode ?? 0, headers: incoming.headers, body }),
      );
    });
    outgoing.on("error", reject);
    outgoing.end();
  });
}

/** Sends raw bytes, and resolves to everything received until the server closes the connection. */
async function converse(port: number, bytes: string): Promise<string> {
  const socket: Socket = connect(port, "127.0.0.1");
  undo.push(() => socket.destroy());
  let received = "";
  socket.setEncoding("latin1").on("data", (chunk: string) => {
    received += chunk;
  });
  socket.on("error", () => {});
  socket.write(bytes);
  await once(socket, "close");
  return received;
}

describe("servePages", () => {
  test.each([
    ["/healthz", 200, "ok\n"],
    ["/readyz", 503, "not ready: starting\n"],
    ["/safez?x=1", 200, "SAFE\n"],
    ["/status", 200, '{"id":"n1"}\n'],
    ["/metrics", 200, "ringhold_ready 0\n"],
    ["/", 404, "Not found: there are /, /healthz, /readyz, /safez, /status and /metrics\n"],
    ["/client", 404, "Not found: there are /, /healthz, /readyz, /safez, /status and /metrics\n"],
    ["/../status", 404, "Not found: there are /, /healthz, /readyz, /safez, /status and /metrics\n"],
  ])("answers %s with %d", async (path, status, body) => {
    const port = await listen();

    expect(await ask(port, path)).toMatchObject({ status, body });
  });

  test("sets the content type of /metrics and /status", async () => {
    const port = await listen();

    expect((await ask(port, "/metrics")).headers["content-type"]).toBe(
      "text/plain; version=0.0.4; charset=utf-8",
    );
    expect((await ask(port, "/status")).headers["content-type"]).toBe("application/json");
  });

  test("answers HEAD without a body and other methods with 405", async () => {
    const port = await listen();

    expect(await ask(port, "/healthz", { method: "HEAD" })).toMatchObject({ status: 200, body: "" });
    expect(await ask(port, "/status", { method: "POST" })).toMatchObject({ status: 405 });
  });

  test("gives the reason of a probe only to a caller who may read the status", async () => {
    const [secured, open] = [await listen({ secret: SECRET }), await listen()];
    const bodyOf = async (port: number, headers = {}) => (await ask(port, "/readyz", { headers })).body;
    const authorization = `Bearer ${Buffer.from(SECRET).toString("latin1")}`;

    expect(await bodyOf(secured, { authorization })).toBe("not ready: starting\n");
    expect(await bodyOf(secured)).toBe("not ready\n");
    expect(await bodyOf(secured, { authorization: "Bearer wrong" })).toBe("not ready\n");
    expect(await bodyOf(open, { host: "rebound.example.com" })).toBe("not ready\n");
  });

  test("requires the secret on every path except the three health probes", async () => {
    const port = await listen({ secret: SECRET });

    for (const path of ["/healthz", "/readyz", "/safez"]) {
      expect((await ask(port, path)).status).not.toBe(401);
    }
    for (const path of ["/status", "/metrics", "/unknown"]) {
      expect(await ask(port, path)).toMatchObject({
        status: 401,
        body: "The cluster's secret is required\n",
      });
    }
  });

  test.each([
    ["the secret", `Bearer ${Buffer.from(SECRET).toString("latin1")}`, 200],
    ["the secret after a lower-case scheme", `bearer ${Buffer.from(SECRET).toString("latin1")}`, 200],
    ["a part of the secret", "Bearer a secret of", 401],
    ["more than the secret", `Bearer ${Buffer.from(`${SECRET}x`).toString("latin1")}`, 401],
    ["nothing", "Bearer ", 401],
    ["another scheme", "Basic YTpi", 401],
  ])("authorizes only the exact secret when given %s", async (_what, authorization, status) => {
    const port = await listen({ secret: SECRET });

    expect((await ask(port, "/status", { headers: { authorization } })).status).toBe(status);
  });

  test.for([
    ["curl", (url: string) => ["-s", "-u", `:${SECRET}`, url]],
    ["curl", (url: string) => ["-s", "--anyauth", "-u", `default:${SECRET}`, url]],
    ["wget", (url: string) => ["-qO-", "--user=default", `--password=${SECRET}`, url]],
    ["python3", (url: string) => ["-c", PYTHON_LOGIN, url, SECRET]],
  ] as const)("accepts the Basic authentication of %s (%#)", async ([program, argumentsFor], { skip }) => {
    skip(!(await hasProgram(program, ["--version"])), `${program} is not installed`);
    const port = await listen({ secret: SECRET });

    expect(await run(program, argumentsFor(`http://127.0.0.1:${port}/status`))).toBe('{"id":"n1"}\n');
  });

  test("offers Basic authentication first in its challenge", async () => {
    const port = await listen({ secret: SECRET });

    expect((await ask(port, "/status")).headers["www-authenticate"]).toBe(
      'Basic realm="ringhold", charset="UTF-8", Bearer realm="ringhold"',
    );
  });

  test.each([
    ["http://127.0.0.1:7400/status", 200],
    ["HTTP://user@localhost/status?x=/metrics", 200],
    ["http://localhost?x", 404],
    ["http://localhost/client", 404],
    ["http://example.com/status", 403],
    ["http://example.com/healthz", 200],
  ])("answers the absolute request target %s with %d", async (path, status) => {
    const port = await listen();

    expect((await ask(port, path)).status).toBe(status);
  });

  test("returns 431 for a request with more than 64 headers", async () => {
    const port = await listen({ secret: SECRET });
    const headers = (count: number) =>
      Object.fromEntries(Array.from({ length: count }, (_, index) => [`x-${index}`, "1"]));
    const authorization = `Bearer ${Buffer.from(SECRET).toString("latin1")}`;

    // With `authorization`, and the client's own `host` and `connection`, these make 64 and 65 headers.
    const statuses = [61, 62].map(async (count) => {
      const answer = await ask(port, "/status", { headers: { ...headers(count), authorization } });
      return answer.status;
    });

    expect(await Promise.all(statuses)).toEqual([200, 431]);
  });

  test("lets a connection idle for 2.5 s after an answer, and not longer", async () => {
    const sockets: Socket[] = [];
    const port = await listen({ onSocket: (socket) => sockets.push(socket) });
    const socket = connect(port, "127.0.0.1");
    undo.push(() => socket.destroy());

    socket.write("GET /healthz HTTP/1.1\r\nhost: a\r\n\r\n");
    await once(socket, "data");

    expect(sockets.map(({ timeout }) => timeout)).toEqual([2_500]);
  });

  test("refuses oversized headers and malformed requests, and keeps serving", async () => {
    const port = await listen();

    expect(await converse(port, `GET / HTTP/1.1\r\nhost: a\r\nx: ${"y".repeat(9_000)}\r\n\r\n`)).toContain(
      " 431 ",
    );
    expect(await converse(port, "\x16\x03\x01 hello\r\n\r\n")).toContain(" 400 ");
    expect((await ask(port, "/healthz")).status).toBe(200);
  });

  test("does not wait for a body", async () => {
    const port = await listen();

    const answer = await converse(
      port,
      "GET /healthz HTTP/1.1\r\nhost: a\r\ncontent-length: 1000000\r\n\r\n",
    );

    expect(answer).toContain(" 200 ");
    expect(answer.toLowerCase()).toContain("connection: close");
  });

  test("closes the connection after an unauthenticated request, and keeps authenticated ones", async () => {
    const port = await listen({ secret: SECRET });
    const authorization = `Bearer ${Buffer.from(SECRET).toString("latin1")}`;

    const [probe, refused, entitled] = [
      await ask(port, "/healthz", { headers: { connection: "keep-alive" } }),
      await ask(port, "/status", { headers: { connection: "keep-alive" } }),
      await ask(port, "/status", { headers: { connection: "keep-alive", authorization } }),
    ];

    expect([probe, refused, entitled].map(({ status, headers }) => [status, headers.connection])).toEqual([
      [200, "close"],
      [401, "close"],
      [200, "keep-alive"],
    ]);
  });

  test("answers only the first of several pipelined unauthenticated requests", async () => {
    let made = 0;
    const safe = async () => {
      made++;
      return { isGood: true, verdict: "SAFE" };
    };
    const port = await listen({ secret: SECRET, pages: { safe } });

    const answers = await converse(port, "GET /safez HTTP/1.1\r\nhost: a\r\n\r\n".repeat(1_000));

    expect(answers.match(/SAFE/g)).toEqual(["SAFE"]);
    expect(made).toBe(1);
  });

  test("drops connections beyond its bound", async () => {
    const port = await listen({ connectionsMax: 1 });
    const first = connect(port, "127.0.0.1");
    undo.push(() => first.destroy());
    await once(first, "connect");
    first.write("GET /healthz HTTP/1.1\r\nhost: a\r\n\r\n");
    await once(first, "data");

    expect(await converse(port, "GET /healthz HTTP/1.1\r\nhost: a\r\n\r\n")).toBe("");
  });
});

describe("createHttpServer", () => {
  test("sets timeouts for slow requests and idle connections", () => {
    const server = createHttpServer({ tls: undefined, connectionsMax: 5 });

    expect(server).toMatchObject({
      headersTimeout: 5_000,
      requestTimeout: 5_000,
      keepAliveTimeout: 2_500,
      timeout: 5_500,
      maxHeadersCount: 0,
      maxConnections: 5,
    });
  });

  test.each([
    ["/status", "GET"],
    ["/healthz", "GET"],
    ["/status", "POST"],
  ])("counts a wrong secret on %s (%s), and closes the connection", async (path, method) => {
    let wrong = 0;
    const port = await listen({ secret: SECRET, onWrong: () => wrong++ });
    const bearer = (text: string) => ({ authorization: `Bearer ${Buffer.from(text).toString("latin1")}` });

    const right = await ask(port, path, {
      method,
      headers: { ...bearer(SECRET), connection: "keep-alive" },
    });
    const guessed = await ask(port, path, {
      method,
      headers: { ...bearer("a guess"), connection: "keep-alive" },
    });

    expect([right, guessed].map(({ headers }) => headers.connection)).toEqual(["keep-alive", "close"]);
    expect(wrong).toBe(1);
  });

  test("returns 403 for a request with an Origin header", async () => {
    const port = await listen();

    expect((await ask(port, "/status", { headers: { origin: "https://example.com" } })).status).toBe(403);
  });

  test("without a secret, returns 403 for a foreign Host header, except on /healthz", async () => {
    const port = await listen();
    const statusFor = async (path: string, host: string) =>
      (await ask(port, path, { headers: { host } })).status;

    for (const host of [`localhost:${port}`, `127.0.0.1:${port}`, `[::1]:${port}`, "LOCALHOST"])
      expect(await statusFor("/status", host)).toBe(200);
    for (const path of ["/status", "/metrics"])
      expect(await statusFor(path, `rebound.example.com:${port}`)).toBe(403);
    expect(await statusFor("/healthz", `rebound.example.com:${port}`)).toBe(200);
  });
});

describe("The dashboard", () => {
  const sources: PageSources = {
    copy: () => ({ state: "deleted" }),
    cluster: async (round) => JSON.stringify({ round }),
    key: async (key) => ({ key, slot: 1, replicas: ["n1"], outcome: "absent" }),
    search: async (prefixes) => ({ keys: prefixes.map((prefix) => `${prefix}found`), hasMore: false }),
  };
  const pages = { browser: (request: PageRequest) => pageAnswer(request, sources) };

  test("is one self-contained page whose content security policy allows only its own node", async () => {
    const { status, headers, body } = await ask(await listen({ pages }), "/");

    expect(status).toBe(200);
    expect(headers["content-type"]).toBe("text/html; charset=utf-8");
    const policy = String(headers["content-security-policy"]);
    expect(policy).toMatch(
      /^default-src 'none'; script-src 'sha256-[^']+'; style-src 'sha256-[^']+'; connect-src 'self'/,
    );
    const [, script = ""] = /<script>(.*)<\/script>/s.exec(body) ?? [];
    expect(policy).toContain(createHash("sha256").update(script).digest("base64"));
    expect(body).not.toMatch(/(?:src|href)="(?!data:)/);
  });

  test("serves cluster, key and search data, and returns 400 for invalid parameters", async () => {
    const port = await listen({ pages });

    expect(await ask(port, "/page/cluster?since=7")).toMatchObject({ status: 200, body: '{"round":7}\n' });
    const asked = await ask(port, `/page/key?key=${encodeURIComponent("<b>&ü")}`);
    expect(JSON.parse(asked.body)).toMatchObject({ key: "<b>&ü", outcome: "absent" });
    expect((await ask(port, "/page/key")).status).toBe(400);
    expect((await ask(port, `/page/key?key=${"a".repeat(1_025)}`)).status).toBe(400);
    expect((await ask(port, "/page/search?prefix=a%26")).body).toContain('["a&found","%ns/a&:found"]');
    expect((await ask(port, `/page/search?prefix=${"a".repeat(1_025)}`)).status).toBe(400);
    expect((await ask(port, "/page/other")).status).toBe(404);
  });

  test("serves its data to same-origin requests, and returns 403 to other sites", async () => {
    const port = await listen({ pages });
    const as = (site: string) => ask(port, "/page/cluster", { headers: { "sec-fetch-site": site } });

    expect((await as("same-origin")).status).toBe(200);
    for (const site of ["same-site", "cross-site"]) expect((await as(site)).status).toBe(403);
    expect((await ask(port, "/page/cluster", { method: "POST" })).status).toBe(405);
    expect((await ask(port, "/", { headers: { host: "somewhere.example" } })).status).toBe(403);
  });

  test("returns 401 without the secret when the node has one", async () => {
    const port = await listen({ pages, secret: SECRET });
    const login = `Basic ${Buffer.from(`:${SECRET}`).toString("base64")}`;

    for (const path of ["/", "/page/cluster", "/page/key?key=a", "/page/search"]) {
      expect((await ask(port, path)).status).toBe(401);
      expect((await ask(port, path, { headers: { authorization: login } })).status).toBe(200);
    }
  });

  test("refuses the page's request with a wrong login without a challenge, which would open a dialog", async () => {
    const port = await listen({ pages, secret: SECRET });
    const headers = { authorization: `Basic ${Buffer.from("removed:user").toString("base64")}` };

    const [page, data] = [await ask(port, "/", { headers }), await ask(port, "/page/cluster", { headers })];

    expect([page.status, page.headers["www-authenticate"]]).toEqual([401, expect.stringContaining("Basic")]);
    expect([data.status, data.headers["www-authenticate"]]).toEqual([401, undefined]);
  });

  test("shows a user no value that the user may not read", async () => {
    const access = {
      user: "eve",
      grants: { classes: ["admin", "read"], prefixes: ["eve:"] },
      provedBy: [],
    } as const;
    const look = (key: string) =>
      pageAnswer({ path: "/page/key", query: `key=${key}`, headers: {}, access }, sources);

    expect((await look("eve:1"))?.body).toContain("absent");
    expect((await look("bob:1"))?.body).toContain("forbidden");
  });

  test.each([
    ["eve:1", 200],
    ["bob:1", 403],
  ])("answers a user's question for the state of %s with %i", async (key, status) => {
    const access = {
      user: "eve",
      grants: { classes: ["admin", "read"], prefixes: ["eve:"] },
      provedBy: [],
    } as const;

    const answer = await pageAnswer(
      { path: "/page/copy", query: `key=${key}`, headers: {}, access },
      sources,
    );

    expect(answer?.status).toBe(status);
  });

  test.each([
    [["admin", "read"], "eve:", ["eve:found"]],
    [["admin", "read"], "eve", []],
    [["admin", "read"], "", []],
    [["admin"], "eve:", []],
  ] as const)(
    "lists only keys that a user of %j may read, for the prefix %j",
    async (classes, prefix, keys) => {
      const access = { user: "eve", grants: { classes, prefixes: ["eve:"] }, provedBy: [] };

      const answer = await pageAnswer(
        { path: "/page/search", query: `prefix=${prefix}`, headers: {}, access },
        sources,
      );

      expect(JSON.parse(answer!.body).keys).toEqual(keys);
    },
  );
});
