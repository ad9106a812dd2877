// Secrets, URLs and units as people type them, through the SDK, the command and the environment.

import { inspect } from "node:util";
import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { parseClusterUrl } from "../../../src/base/connection/cluster-url.ts";
import { resolveClientOptions } from "../../../src/client/calls/options.ts";
import { resolveSettings, unitRemarks } from "../../../src/hosting/settings.ts";
import { resolveNodeOptions } from "../../../src/server/options.ts";
import { secretsInVariable } from "../../../src/server/security/secret.ts";
import { parseUsers, userEntry } from "../../../src/server/security/users.ts";
import { ringhold } from "../../support/run-command.ts";

const SECRET = "Zq7Zq7Zq7Zq7Zq7Zq7Zq7Zq7";

/** Everything that a log would show of the error that `call` throws; "" if it throws none. */
function errorOf(call: () => unknown): string {
  try {
    call();
    return "";
  } catch (error) {
    return inspect(error);
  }
}

describe("RINGHOLD_SECRET", () => {
  test.each([
    ["", undefined],
    [`#${SECRET}`, [`#${SECRET}`]],
    [` #${SECRET}\r\n`, [`#${SECRET}`]],
    [`# rotated on the first of May\n${SECRET}`, [SECRET]],
  ])("%j gives a node and a client the secrets %j", (RINGHOLD_SECRET, secret) => {
    expect(resolveSettings({}, { RINGHOLD_JOIN: "a", RINGHOLD_SECRET })).toMatchObject({ node: { secret } });
    expect(resolveSettings({}, { RINGHOLD_URL: "a", RINGHOLD_SECRET }).client.secret).toEqual(secret);
  });

  test("yields a secret or an error whenever it is not empty", () => {
    fc.assert(
      fc.property(fc.string({ unit: fc.constantFrom(..."# \t\r\na"), minLength: 1 }), (text) => {
        const error = errorOf(() => secretsInVariable(text));
        return error === "" ? Boolean(secretsInVariable(text)?.[0]) : error.includes("holds no secret");
      }),
    );
  });

  test.each([
    [" ", "holds no secret"],
    ["#short", "must be from 16"],
  ])("%j stops `ringhold node`", async (RINGHOLD_SECRET, message) => {
    const end = await ringhold(["node", "--listen", "127.0.0.1:0"], { env: { RINGHOLD_SECRET } });

    expect(end).toMatchObject({ code: 2, stderr: expect.stringContaining(`RINGHOLD_SECRET ${message}`) });
  });
});

describe("parseClusterUrl", () => {
  test.each([
    `ringhold://:${SECRET}@a,b:1,`,
    `"ringhold://:${SECRET}@a,b:1"`,
    `'ringhold://:${SECRET}@a, b:1'\r`,
    `ringhold://:${SECRET}@a,b:1/0`,
    `RINGHOLD://${SECRET}@a,b:1/`,
  ])("accepts %j", (text) => {
    const login = { user: "", secret: SECRET };

    expect(parseClusterUrl(text)).toEqual({ seeds: ["a:7400", "b:1"], isTls: false, login });
  });

  test("keeps TLS and a base64 secret when the URL is in quotes", () => {
    expect(parseClusterUrl('"Ringholds://api:a/b+%3A=@h"')).toMatchObject({
      isTls: true,
      login: { user: "api", secret: "a/b+:=" },
    });
  });

  test.each([
    ["redis://a", "is for Redis clients"],
    ["http://a", "begins with ringhold://"],
    ["ringhold://a/1", "database"],
    ["ringhold://a?tls=true", "query"],
    ["ringhold://api@a", "user:secret@"],
    ["ringhold://api:@a", "user:secret@"],
    ["ringhold://:100%@a", "percent-encoded"],
    [",", "host:port"],
  ])("names what is wrong with %j", (text, cause) => {
    expect(parseClusterUrl(text)).toEqual({ expected: expect.stringContaining(cause) });
  });
});

describe("A message", () => {
  const misspeltUrl = fc
    .tuple(
      fc.constantFrom("", '"', "'", " ", "RINGHOLD_URL="),
      fc.constantFrom("ringhold://", "ringholds://", "redis://", "ringhold:/", "ringhold:", "ringhod://"),
      fc.constantFrom(":", "", "api:", "a?password="),
      fc.constantFrom("", ..."@/,:#%' \n").map((character) => `${SECRET}${character}${SECRET}`),
      fc.constantFrom("@", "@", "@@", "%40", " ", ":"),
      fc.constantFrom("a", "a:7400", "a:99999", "a;b", ""),
      fc.constantFrom("", ",", "/0", "/1", '"', "'"),
    )
    .map((parts) => parts.join(""));

  test("of the SDK omits the secret of a misspelt or misplaced URL", () => {
    fc.assert(
      fc.property(misspeltUrl, fc.constantFrom("join", "listen", "advertise", "redis"), (url, option) => {
        expect(errorOf(() => resolveClientOptions(url))).not.toContain("Zq7");
        expect(errorOf(() => resolveNodeOptions({ [option]: url }, () => "a"))).not.toContain("Zq7");
      }),
      { numRuns: 500 },
    );
  });

  test("of the command omits the secret of a misspelt or misplaced URL", async () => {
    // The spare argument ends the command before it connects, if the URL is accepted.
    const uses = fc.constantFrom(
      (url: string) => ringhold(["status", "spare"], { env: { RINGHOLD_URL: url } }),
      (url: string) => ringhold(["status", "spare", "--json", "--server", url]),
      (url: string) => ringhold(["status", "spare", `--url=${url}`]),
      (url: string) => ringhold(["node", "spare"], { env: { RINGHOLD_JOIN: url } }),
      (url: string) => ringhold(["node", "spare"], { env: { RINGHOLD_REDIS: url } }),
      (url: string) => ringhold([url]),
    );

    await fc.assert(
      fc.asyncProperty(misspeltUrl, uses, async (url, use) => {
        expect(await use(url)).toMatchObject({ code: 2, stderr: expect.not.stringContaining("Zq7") });
      }),
      { numRuns: 200 },
    );
  });

  test("omits a secret that was given in place of its file", async () => {
    const env = { RINGHOLD_URL: "a", RINGHOLD_SECRET_FILE: SECRET };

    for (const text of [
      errorOf(() => resolveSettings({}, env)),
      (await ringhold(["node"], { env })).stderr,
    ]) {
      expect(text).toContain("*** cannot be read");
      expect(text).not.toContain(SECRET);
    }
  });

  test.each([
    [`ringhold://:${SECRET}@a`, "RINGHOLD_SECRET"],
    ["ringholds://a", "certificates"],
  ])("says where protection belongs when join is %j", (join, advice) => {
    expect(() => resolveNodeOptions({ join }, () => "a")).toThrow(advice);
  });

  test.each(["oops", "'a'", "// note", '"open', ",,"])(
    "names the line of a users file that has %s",
    (mistake) => {
      const users = [userEntry("api", [SECRET], { classes: ["read", "write"], prefixes: [""] })];
      const lines = JSON.stringify({ users }, null, 2).split("\n");

      for (const index of lines.keys()) {
        const text = lines.map((line, at) => (at === index ? `${line} ${mistake}` : line)).join("\n");
        expect(() => parseUsers(text)).toThrow(`(line ${index + 1})`);
      }
    },
  );
});

describe.each(["RINGHOLD_STOP_TIMEOUT", "RINGHOLD_DEAD_GRACE", "RINGHOLD_SNAPSHOT_EVERY"])("%s", (name) => {
  const remarks = (text: string) => unitRemarks(resolveSettings({}, { [name]: text }), { [name]: text });

  test("gets the same remark from createCache and the command when it has no unit", async () => {
    const remark = "120 is 120 milliseconds: write 120s for seconds, or 120ms";

    expect(remarks("120")).toEqual([`${name}: ${remark}`]);
    expect((await ringhold(["node", "spare"], { env: { [name]: "120" } })).stderr).toContain(remark);
  });

  test("gets no remark when its meaning is clear", () => {
    expect(["120s", "120ms", "0", "5000"].flatMap(remarks)).toEqual([]);
  });
});
