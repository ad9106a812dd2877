// What commands, Redis clients and Prometheus send to a node that has a secret, and what that is good for.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, type TestContext, test } from "vitest";
import { connect, startNode } from "../../../src/index.ts";
import { answerChallenge, challengeAt } from "../../../src/io/security/http-proof.ts";
import { userEntry } from "../../../src/server/security/users.ts";
import { newAddresses } from "../../support/application.ts";
import { RawRedis } from "../../support/raw-redis.ts";
import { recordingRelay } from "../../support/recording-relay.ts";
import { ringhold } from "../../support/run-command.ts";

const SECRET = "the secret of the cluster";
const USER_SECRET = "the secret of the operator";
const COMMANDS = [
  "status",
  "doctor --for 1ms",
  "ring",
  "explain k",
  "invalidate t",
  "dashboard --print",
  "snapshot write",
  "member set n1 --weight 2",
  "plan --running",
  "snapshot import -",
];

async function startSecured(context: TestContext) {
  const folder = mkdtempSync(join(tmpdir(), "ringhold-wire-"));
  const [listen = ""] = await newAddresses(1);
  const relay = await recordingRelay(context, listen);
  const usersFile = join(folder, "users.json");
  const operator = userEntry("operator", [USER_SECRET], {
    classes: ["read", "delete", "admin", "cluster"],
    prefixes: [""],
  });
  writeFileSync(usersFile, JSON.stringify({ users: [operator] }));
  const addresses = { listen, advertise: relay.address, redis: "127.0.0.1:0" };
  const node = await startNode({
    ...addresses,
    name: "n1",
    secret: SECRET,
    usersFile,
    data: join(folder, "data"),
  });
  context.onTestFinished(() => node.stop().finally(() => rmSync(folder, { recursive: true })));
  const get = (path: string, authorization = "") =>
    fetch(`http://${listen}${path}`, { headers: { authorization } });
  return { node, relay, get };
}

async function passwordFor(purpose: string): Promise<string> {
  return (
    await ringhold(["secret", "password", purpose], { env: { RINGHOLD_SECRET: SECRET } })
  ).stdout.trim();
}

test.for([
  ["the cluster's", { RINGHOLD_SECRET: SECRET }],
  ["a user's", { RINGHOLD_SECRET: USER_SECRET, RINGHOLD_USER: "operator" }],
] as const)("Commands read the status without sending %s secret", async ([, env], context) => {
  const { relay } = await startSecured(context);

  for (const line of COMMANDS) {
    const { stderr } = await ringhold([...line.split(" "), "--server", relay.address, "--timeout", "30s"], {
      env,
    });
    expect(stderr, line).not.toContain("error");
  }

  expect(new Set(relay.sent().match(/GET \S+(?= HTTP)/g))).toEqual(new Set(["GET /client"]));
  expect(relay.sent()).not.toMatch(/Bearer|Basic|the secret of/);
});

test("A node accepts a proof only of its secret, for the same page and for a minute", async (context) => {
  const { get } = await startSecured(context);
  const proof = (secret: string, ageMs = 0) =>
    answerChallenge(challengeAt(Date.now() - ageMs), "/status", { user: undefined, secrets: [secret] });

  const answers = await Promise.all([
    get("/status", proof(SECRET)),
    get("/status", proof(USER_SECRET)),
    get("/metrics", proof(SECRET)),
    get("/status", proof(SECRET, 61_000)),
    get("/status", proof(SECRET, -120_000)),
  ]);

  expect(answers.map(({ status }) => status)).toEqual([200, 401, 401, 401, 401]);
});

test.for([
  ["redis", "+OK", 401],
  ["monitor", "-WRONGPASS", 200],
  ["dashboard", "-WRONGPASS", 200],
] as const)(
  "The %s password serves only its purpose, and opens no link",
  async ([purpose, reply, status], context) => {
    const { node, get } = await startSecured(context);
    const secret = await passwordFor(purpose);
    const redis = await RawRedis.open(node.redisAddress!);

    expect(await redis.ask(`AUTH ${secret}`)).toContain(reply);
    expect((await get("/metrics", `Bearer ${secret}`)).status).toBe(status);
    await expect(connect(node.url, { secret })).rejects.toMatchObject({ code: "ERR_UNAUTHORIZED" });
    await expect(
      startNode({ listen: "127.0.0.1:0", join: node.url, secret, logLevel: "silent" }),
    ).rejects.toMatchObject({ code: "ERR_UNAUTHORIZED" });
  },
);

test("The dashboard shows an entry for the dashboard password, and not for the monitor password", async (context) => {
  const { node, get } = await startSecured(context);
  await node.cache().set("a", "private", { timeout: 30_000 });
  const lookUp = async (purpose: string) =>
    (await get("/page/key?key=a", `Basic ${btoa(`default:${await passwordFor(purpose)}`)}`)).text();

  expect(await lookUp("dashboard")).toContain(btoa("private"));
  expect(await lookUp("monitor")).not.toContain(btoa("private"));
});
