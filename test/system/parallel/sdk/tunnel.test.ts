// A client that reaches one of four nodes through a port forward, and none at its advertised address.

import { afterAll, beforeAll, expect, test, vi } from "vitest";
import type { MemberId } from "../../../../src/base/ids.ts";
import { Cache } from "../../../../src/client/cache.ts";
import { resolveClientOptions } from "../../../../src/client/calls/options.ts";
import { ClientDriver } from "../../../../src/client/driver/client-driver.ts";
import type { EmbeddedNode } from "../../../../src/index.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { dialLink } from "../../../../src/io/links/link-dial.ts";
import { denialReason } from "../../../../src/server/security/authorization.ts";
import { closedAddress } from "../../../support/closed-address.ts";
import { PATIENT_NODE, start, startThree, stopNodes } from "../../../support/redis-nodes.ts";

const TUNNEL = "tunnel:7400";
const KEYS = Array.from({ length: 200 }, (_, index) => `key ${index}`).sort();
const timeout = 60_000;
let fourth: EmbeddedNode;
let cache: Cache;

beforeAll(async () => {
  const three = await startThree(PATIENT_NODE);
  const [open, closed] = [new URL(three[0]!.url).host, await closedAddress()];
  fourth = await start({ ...PATIENT_NODE, name: "n4", join: open });
  await vi.waitUntil(() => [...three, fourth].every((node) => node.status().isSafe), { timeout });
  const driver = new ClientDriver(
    resolveClientOptions(TUNNEL, { timeout, write: "all" }),
    await loadHashes(),
    (options) => dialLink({ ...options, address: options.address === TUNNEL ? open : closed }),
  );
  await driver.ready(timeout);
  cache = new Cache(driver);
  await cache.setMany(KEYS.map((key) => [key, 1] as const));
});
afterAll(async () => {
  await cache.close();
  await stopNodes();
});

async function contents(): Promise<unknown> {
  const keys: string[] = [];
  for await (const key of cache.keys()) keys.push(key);
  return { keys: keys.sort(), size: await cache.size() };
}

test("subscribe receives a message through a tunnel", async () => {
  await using messages = cache.subscribe("news");

  await cache.publish("news", "hello");

  expect((await messages.next()).value).toBe("hello");
});

test("keys and size cover the cluster through a tunnel, also when a node has stopped", async () => {
  expect(await contents()).toEqual({ keys: KEYS, size: KEYS.length });

  await fourth.stop();

  expect(await contents()).toEqual({ keys: KEYS, size: KEYS.length });
});

test("A node refuses to pass on a scan of keys that the user may not read", () => {
  const access = { user: "api", grants: { classes: ["read"], prefixes: ["api:"] } } as unknown as Parameters<
    typeof denialReason
  >[1];
  const isAllowed = (prefix: string) => {
    const scan = { kind: "scan", id: 1, slots: [], after: "", prefix, limit: 1, isAlone: true } as const;
    const request = { kind: "proxy", id: 1, member: "n2" as MemberId, request: scan } as const;
    return denialReason(request, access) === undefined;
  };

  expect(["api:", ""].map(isAllowed)).toEqual([true, false]);
});
