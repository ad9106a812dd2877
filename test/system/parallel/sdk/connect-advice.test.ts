// Tests a secret in the URL, and the advice in the connection errors of the SDK and the CLI.

import { afterAll, beforeAll, expect, test } from "vitest";
import { type CacheError, connect, type EmbeddedNode, startNode } from "../../../../src/index.ts";
import { closedAddress } from "../../../support/closed-address.ts";
import { ringhold } from "../../../support/run-command.ts";

const SECRET = "a secret: with @ and /";
const PATIENT = { timeout: 60_000 };

let node: EmbeddedNode;
let urlWithSecret: string;

beforeAll(async () => {
  node = await startNode({ listen: "127.0.0.1:0", memory: "16mb", logLevel: "silent", secret: SECRET });
  urlWithSecret = node.url.replace("//", `//:${encodeURIComponent(SECRET)}@`);
});
afterAll(() => node.stop());

test("connect and RINGHOLD_URL take the cluster's secret from the URL", async () => {
  const cache = await connect(urlWithSecret, PATIENT);
  await cache.set("key", "value");
  await cache.close();

  const { stdout } = await ringhold(["get", "key", "--timeout", "60s"], {
    env: { RINGHOLD_URL: urlWithSecret },
  });

  expect(stdout).toBe("value\n");
});

test("Without a secret, connect and the command each name the settings that they read", async () => {
  const error = await connect(node.url, PATIENT).then(undefined, (failure: CacheError) => failure);
  const { stderr } = await ringhold(["get", "key", "--timeout", "60s", "--server", node.url]);

  expect(error).toMatchObject({ code: "ERR_UNAUTHORIZED", message: expect.stringContaining(":SECRET@host") });
  expect(String(error)).not.toContain("RINGHOLD_SECRET");
  expect(stderr).toContain("--secret-file or RINGHOLD_SECRET");
});

test("connect says how to start a cluster when no seed listens", async () => {
  const address = await closedAddress();

  // On a busy machine, the timeout can come before the refusal.
  await expect
    .poll(() => connect(address, { connectTimeout: 100 }).then(String, String), PATIENT)
    .toContain("start a local cluster with `npx ringhold cluster start`");
});
