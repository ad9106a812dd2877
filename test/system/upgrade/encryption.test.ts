// Links with a secret beside the previous release, which cannot encrypt them.
// @module-tag linux

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import { HostNetwork } from "../../../cluster/namespaces.ts";
import { connect } from "../../../src/index.ts";
import { LocalCluster } from "../../../src/local/local-cluster.ts";
import { httpGet } from "../../../src/local/node-http.ts";
import { decodeHandshake, encodeHandshake, type Hello } from "../../../src/wire/handshake.ts";
import { Application, newAddresses } from "../../support/application.ts";
import { ROOT } from "../../support/ensure-built.ts";
import { frameRelay } from "../../support/frame-relay.ts";
import { ringhold } from "../../support/run-command.ts";
import { Callers } from "./callers.ts";
import { commandOf, PREVIOUS, releasedPackage } from "./released.ts";

const PATIENCE = { timeout: 120_000, interval: 200 };
const SECRET = "a secret of sixteen bytes";
const env = { RINGHOLD_SECRET: SECRET };

test.runIf(HostNetwork.obstacle() === undefined)(
  "A rolling upgrade between machines and its rollback fail no call, and doctor names the plain links",
  async (context) => {
    const released = await releasedPackage(PREVIOUS);
    const { folder } = new Application(context);
    const network = HostNetwork.create(3);
    context.onTestFinished(() => network.remove());
    const secretFile = join(folder, "secret");
    writeFileSync(secretFile, SECRET, { mode: 0o600 });
    const cluster = await LocalCluster.start({
      ...{ stateDirectory: join(folder, "state"), secretFile, command: commandOf(released) },
      places: [1, 2, 3].map((host) => ({ host: network.address(host), launcher: network.launcher(host) })),
      nodeArguments: ["--memory", "64mb"],
    });
    context.onTestFinished(() => cluster.destroy());
    const [older, newer] = [new Callers(), new Callers()];
    context.onTestFinished(() => [older, newer].forEach((callers) => void callers.kill()));
    await cluster.untilSafe();
    await older.start("old", released, cluster);
    await newer.start("new", ROOT, cluster);
    const replace = async (numbers: readonly number[], build: string): Promise<void> => {
      for (const number of numbers) {
        await cluster.restart(`node-${number}`, { command: commandOf(build) });
        await cluster.untilSafe({ timeoutMs: 180_000 });
      }
    };
    const end = async (callers: Callers): Promise<void> => {
      for (const { calls, wrong } of (await callers.ask("end")).values())
        expect({ hasCalled: calls > 0, wrong }).toEqual({ hasCalled: true, wrong: [] });
      callers.kill();
    };
    const expectPlain = (lines: readonly string[]): Promise<void> =>
      vi.waitFor(async () => {
        const { stdout } = await ringhold(["doctor", "--for", "1ms", "--server", cluster.url()], { env });
        expect(stdout).toMatch(/^(RISK|WELL|WRONG) /m);
        expect((stdout.match(/(?<=RISK {2}).*not encrypted.*/g) ?? []).sort()).toEqual([...lines].sort());
      }, PATIENCE);
    const isOld = (number: number) =>
      `node-${number} runs the previous release, so its links are not encrypted`;
    const hasPlain = (number: number, peers: string) =>
      `the links of node-${number} to the previous release are not encrypted: ${peers}`;
    const client = `a client at ${network.address(254)}`;

    await expectPlain([1, 2, 3].map(isOld));
    await replace([1, 2], ROOT);
    await expectPlain([isOld(3), ...[1, 2].map((number) => hasPlain(number, `${client}, node-3`))]);
    await replace([3], ROOT);
    await expectPlain([1, 2, 3].map((number) => hasPlain(number, client)));
    await end(older);
    await expectPlain([]);
    await replace([3, 2, 1], released);
    await expectPlain([1, 2, 3].map(isOld));
    await end(newer);
  },
);

test(`The login proof of ${PREVIOUS.version} covers an offer of encryption, which it does not know`, async (context) => {
  const [listen = ""] = await newAddresses(1);
  const relay = await frameRelay(context, listen);
  const flags = ["--listen", listen, "--advertise", relay.address];
  new Application(context).start([commandOf(await releasedPackage(PREVIOUS)), "node", ...flags], env);
  await vi.waitFor(async () => expect((await httpGet(listen, "/readyz")).status).toBe(200), PATIENCE);
  const open = () => connect(relay.address, { secret: SECRET, connectTimeout: 30_000 });
  await (await open()).close();

  relay.change = (frame, { from, index }) => [
    from === "dialer" && index === 0
      ? encodeHandshake({ ...(decodeHandshake(frame) as Hello), encryption: undefined })
      : frame,
  ];

  await expect(open()).rejects.toMatchObject({ code: "ERR_UNAUTHORIZED" });
});
