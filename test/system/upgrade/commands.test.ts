// This release's commands and local caches beside those of the previous release.
// @module-tag linux

import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import { httpGet } from "../../../src/local/node-http.ts";
import { Application, COUNT, FILL, newAddresses, REPL } from "../../support/application.ts";
import { AUTHORITY, NODE_CERTIFICATE, NODE_KEY } from "../../support/certificates.ts";
import { recordingRelay } from "../../support/recording-relay.ts";
import { ringhold } from "../../support/run-command.ts";
import { commandOf, PREVIOUS, releasedPackage } from "./released.ts";

const PATIENCE = { timeout: 120_000, interval: 200 };
const SECRET = "a secret of sixteen bytes";

test("ringhold status reads a node of the previous release without sending it the secret", async (context) => {
  const [listen = ""] = await newAddresses(1);
  const relay = await recordingRelay(context, listen);
  const env = { RINGHOLD_SECRET: SECRET, RINGHOLD_TIMEOUT: "30s" };
  const flags = ["--listen", listen, "--advertise", relay.address, "--name", "old"];
  new Application(context).start([commandOf(await releasedPackage(PREVIOUS)), "node", ...flags], env);
  await vi.waitFor(async () => expect((await httpGet(listen, "/readyz")).status).toBe(200), PATIENCE);

  const result = await ringhold(["status", "--check", "--server", relay.address], { env });

  expect(result).toMatchObject({ code: 3, stdout: expect.stringMatching(/old.*UNSAFE/s) });
  expect(relay.sent().match(/authorization: \w+/gi)).toEqual(["authorization: Ringhold"]);
});

test("ringhold ring reads the status of a node of the previous release over TLS", async (context) => {
  const app = new Application(context);
  const [listen = ""] = await newAddresses(1);
  const env = { RINGHOLD_SECRET: SECRET, RINGHOLD_TLS_CA: join(app.folder, app.write("ca.pem", AUTHORITY)) };
  const files = [
    "--tls-cert",
    app.write("node.pem", NODE_CERTIFICATE),
    "--tls-key",
    app.write("node.key", NODE_KEY),
  ];
  app.start(
    [commandOf(await releasedPackage(PREVIOUS)), "node", "--name", "old", "--listen", listen, ...files],
    env,
  );

  await vi.waitFor(
    async () =>
      expect(await ringhold(["ring", "--server", listen], { env })).toMatchObject({
        code: 0,
        stdout: expect.stringContaining("old"),
      }),
    PATIENCE,
  );
});

test("A local cache of the previous release keeps its keys in an upgrade, and from another environment", async (context) => {
  const app = new Application(context);
  symlinkSync(await releasedPackage(PREVIOUS), join(app.folder, "node_modules", "released"));
  const old = app.start([app.write("old.js", REPL.replace('"ringhold"', '"released"'))], {
    NODE_ENV: "staging",
  });
  await old.run(FILL);
  const hosts = app.hosts();
  const [current, other] = [
    await app.repl({ NODE_ENV: "staging" }),
    await app.repl({ NODE_ENV: "production" }),
  ];

  await other.run("cache.clear()");
  await old.end("SIGTERM");
  await vi.waitFor(() => expect(app.hosts().filter((pid) => hosts.includes(pid))).toEqual([]), PATIENCE);

  expect([await current.run(COUNT), await other.run(COUNT)]).toEqual([200, 0]);
});
