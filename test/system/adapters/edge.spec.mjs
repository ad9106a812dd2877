// The stand-in that Next.js bundles into middleware and edge routes, compared with a real cache.

import { connect } from "ringhold";
import { expect, test } from "vitest";
import { createCache } from "../../../dist/edge.js";

const real = await connect(process.env.RINGHOLD_URL);
await real.close();
const edge = (await createCache()).namespace("n").view("a:");
const COLLECTIONS = ["hash", "setOf", "sortedSet"];

const callsOf = (object) =>
  Object.getOwnPropertyNames(Object.getPrototypeOf(object)).filter(
    (name) => !["constructor", "view", "namespace", "close", ...COLLECTIONS].includes(name),
  );

test.each([["a cache", (cache) => cache], ...COLLECTIONS.map((name) => [name, (cache) => cache[name]("a")])])(
  "Each call of %s fails with ERR_UNSUPPORTED in the edge runtime",
  async (_, partOf) => {
    expect.hasAssertions();
    for (const name of callsOf(partOf(real)))
      await expect(async () => partOf(edge)[name]("a"), name).rejects.toMatchObject({
        code: "ERR_UNSUPPORTED",
      });
  },
);
