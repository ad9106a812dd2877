// Runs Keyv's own test suite against KeyvRinghold, and against @keyv/redis on a node's Redis port.
// @module-tag soak

import KeyvRedis from "@keyv/redis";
import keyvTestSuite, { keyvIteratorTests } from "@keyv/test-suite";
import Keyv from "keyv";
import { connect } from "ringhold";
import { KeyvRinghold } from "ringhold/keyv";
import * as vitest from "vitest";

const cache = await connect(process.env.RINGHOLD_URL);
vitest.afterAll(() => cache.close());

vitest.describe.each([
  ["KeyvRinghold", () => new KeyvRinghold(cache)],
  ["@keyv/redis", () => new KeyvRedis(`redis://${process.env.REDIS_ADDRESSES.split(",").at(-1)}`)],
])("%s", (name, store) => {
  keyvTestSuite(vitest, Keyv, store);
  // One case gives a store to two Keyv instances, which KeyvRinghold refuses. Here each gets its own.
  class KeyvWithOwnStore extends Keyv {
    constructor(options) {
      super({ ...options, store: store() });
    }
  }
  keyvIteratorTests(vitest, name === "KeyvRinghold" ? KeyvWithOwnStore : Keyv, store);
});
