// A node whose clients have used up a connection limit still serves probes, peers and operators.

import { afterEach, expect, test, vi } from "vitest";
import { connect } from "../../../../src/index.ts";
import * as clock from "../../../../src/io/time/clock.ts";
import { sendCommand } from "../../../../src/local/admin-command.ts";
import { fetchNodeStatus, httpGet } from "../../../../src/local/node-http.ts";
import { closeDialled, dial, start, stopNodes } from "../../../support/redis-nodes.ts";
import { ringhold } from "../../../support/run-command.ts";

const secret = "a-secret-of-the-whole-cluster";
const PATIENT = { timeoutMs: 20_000 };

afterEach(closeDialled);
afterEach(() => {
  vi.restoreAllMocks();
  return stopNodes();
});

test.each([
  ["connectionsMax", { connectionsMax: 16, connectionsPerAddressMax: 16 }],
  ["connectionsPerAddressMax", { connectionsPerAddressMax: 16 }],
])("a node refuses only clients, and names the limit, when they reach %s", async (option, limits) => {
  const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  const node = await start({ ...limits, secret, logger });
  const { host } = new URL(node.url);
  const login = async (): Promise<string> => (await dial(node)).ask(`auth ${secret}`);
  // The node's own client has the first connection.
  for (let count = 1; count < 16; count++) expect(await login()).toContain("+OK");

  expect(await login()).toContain("-ERR max number of clients reached");
  await expect(connect(node.url, { secret })).rejects.toThrow(option);
  expect(logger.warn.mock.calls.filter(([, text]) => text.endsWith(option))).toHaveLength(1);
  expect(await httpGet(host, "/healthz", PATIENT)).toMatchObject({ status: 200 });
  const doctor = await ringhold(["doctor", "--for", "1ms"], {
    env: { RINGHOLD_URL: node.url, RINGHOLD_SECRET: secret },
  });
  expect(doctor.stdout).toMatch(new RegExp(`WRONG .* refuses new clients: .*\\n.*${option}`));
  await sendCommand(host, { command: "place", zone: "east", weight: 1, secret });
  await start({ secret, join: host });
  expect((await fetchNodeStatus(host, { ...PATIENT, secret })).members).toHaveLength(2);
});

test("a node answers probes, and checks no secret, when their address has failed too many logins", async () => {
  const node = await start({ secret });
  const { host } = new URL(node.url);
  // While the clock is stopped, the address earns no new attempts.
  vi.spyOn(clock, "readNow").mockReturnValue({ ...clock.readNow() });
  const guess = async (): Promise<number> =>
    (await httpGet(host, "/status", { ...PATIENT, secret: "old" })).status;
  const statuses: number[] = [];
  for (let count = 0; count < 120; count++) statuses.push(await guess());

  const [probe, status, redis, client] = await Promise.all([
    httpGet(host, "/healthz", PATIENT),
    httpGet(host, "/status", { ...PATIENT, secret }),
    dial(node).then((raw) => raw.ask(`auth ${secret}`)),
    sendCommand(host, { command: "snapshot", secret }).catch(String),
  ]);

  expect(statuses.filter((each) => each === 401)).toHaveLength(100);
  expect([probe.status, status.status]).toEqual([200, 429]);
  for (const text of [status.body, redis, client]) expect(text).toContain("too many failed logins");
});
