// Nodes with the settings that Kubernetes gives them: long names, and a pod's address of either IP family.
// test/system/sequential/deploy runs the manifests themselves.

import { once } from "node:events";
import { connect as dial } from "node:net";
import { networkInterfaces } from "node:os";
import { expect, onTestFinished, test } from "vitest";
import { parseAddress } from "../../../../src/base/connection/address.ts";
import { shortenName } from "../../../../src/base/text/shorten-name.ts";
import { resolveClientOptions } from "../../../../src/client/calls/options.ts";
import { connect, startNode } from "../../../../src/index.ts";
import { ringhold } from "../../../support/run-command.ts";

const secret = "the secret of these pods";
const HAS_IPV6 = Object.values(networkInterfaces()).some((list) => list?.some((at) => at.address === "::1"));

test("A node, a client and the command accept names of 253 characters, and shorten them alike", async () => {
  const [name, zone, nextZone] = ["pod", "host", "next"].map((start) => start.padEnd(253, ".x"));
  await using node = await startNode({ listen: "127.0.0.1:0", memory: "16mb", name, zone });

  const moved = await ringhold(["member", "set", node.id, "--zone", nextZone!, "--server", node.url]);

  expect(node.id).toBe(shortenName(name!));
  expect(resolveClientOptions(node.url, { zone }).zone).toBe(shortenName(zone!));
  expect(moved).toMatchObject({ code: 0, stdout: expect.stringContaining(shortenName(nextZone!)) });
});

test.for([
  ["127.0.0.1", "127.0.0.1"],
  ["::1", "[::1]"],
])("A node on 0.0.0.0 serves both ports at the pod address %s", async ([podIp, host], { skip }) => {
  skip(podIp === "::1" && !HAS_IPV6);
  const ports = { listen: "0.0.0.0:0", redis: "0.0.0.0:0", advertise: `[${podIp}]:0` };
  await using node = await startNode({ ...ports, memory: "16mb", secret });
  const { port } = parseAddress(node.url.replace("ringhold://", ""))!;

  await using cache = await connect(node.url, { secret, connectTimeout: 20_000 });
  const redis = dial(parseAddress(node.redisAddress!)!);
  onTestFinished(() => void redis.destroy());
  const [reply] = await once(redis.end(`AUTH "${secret}"\r\n`), "data");
  const loopback = await fetch(`http://127.0.0.1:${port}/readyz`);

  expect(cache.topology().members).toMatchObject([{ address: `${host}:${port}` }]);
  expect(String(reply)).toBe("+OK\r\n");
  expect(loopback.status).toBe(200);
});

test("An IPv6 address without brackets is refused with the correct form", async () => {
  const { code, stderr } = await ringhold(["node"], { env: { RINGHOLD_ADVERTISE: "::1:7400" } });

  expect([code, stderr]).toEqual([2, expect.stringContaining("[IPV6]:PORT")]);
  await expect(startNode({ advertise: "::1:7400" })).rejects.toThrow("IPv6 host in brackets");
});
