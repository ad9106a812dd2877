// Follows the steps of docs/security.md for turning on TLS in a running cluster, on real processes.
// @module-tag openssl
// @module-tag posix

import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { type NodeProcess, startNodeProcess } from "../../../cluster/node-process.ts";
import { connect } from "../../../src/index.ts";
import { findFreePorts } from "../../../src/local/free-port.ts";
import { Authority, pemOf } from "../../support/authority.ts";
import { COMMAND } from "../../support/ensure-built.ts";
import { ringhold } from "../../support/run-command.ts";

const SECRET = "a secret of more than sixteen bytes";
const INDEXES = [0, 1, 2];
const KEYS = Array.from({ length: 1_000 }, (_, index) => `key:${index}`);

async function stop({ child }: NodeProcess): Promise<void> {
  child.kill("SIGTERM");
  expect(await once(child, "exit")).toEqual([0, null]);
}

test("A cluster without snapshots keeps every acknowledged write when TLS is turned on as documented", async () => {
  const folder = mkdtempSync(join(tmpdir(), "ringhold-tls-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const secretFlag = `--secret-file=${join(folder, "secret")}`;
  writeFileSync(join(folder, "secret"), SECRET, { mode: 0o600 });
  const addresses = (await findFreePorts(3)).map((port) => `127.0.0.1:${port}`);
  const [plainUrl, tlsUrl] = [`ringhold://${addresses}`, `ringholds://${addresses}`];
  const dataFlag = (index: number): string => `--data=${join(folder, `data-${index}`)}`;
  const start = async (index: number, ...flags: string[]): Promise<NodeProcess> => {
    const own = [`--name=n${index}`, `--listen=${addresses[index]}`, `--join=${addresses}`];
    const node = await startNodeProcess([...own, "--memory=32mb", secretFlag, ...flags], COMMAND);
    onTestFinished(node.kill);
    return node;
  };
  const untilSafe = (...flags: string[]): Promise<void> =>
    vi.waitFor(
      async () =>
        expect(await ringhold(["status", "--check", secretFlag, ...flags])).toMatchObject({ code: 0 }),
      { timeout: 60_000, interval: 250 },
    );
  const nodes = await Promise.all(INDEXES.map((index) => start(index)));
  await untilSafe(`--server=${plainUrl}`);
  await using plain = await connect(plainUrl, { secret: SECRET });
  await plain.setMany([...KEYS, "deleted"].map((key) => [key, key] as const));

  const authority = new Authority(folder);
  const certificates = INDEXES.map((index) => authority.issue(`n${index}`));
  for (const index of INDEXES) {
    await stop(nodes[index]!);
    nodes[index] = await start(index, dataFlag(index));
    await untilSafe(`--server=${plainUrl}`);
  }
  await plain.delete("deleted");
  const written = [...KEYS];
  let isStopping = true;
  const stopped = Promise.all(nodes.map(stop)).finally(() => (isStopping = false));
  for (let count = 0; isStopping; count++) {
    const key = `late:${count}`;
    if (await plain.set(key, key).catch(() => false)) written.push(key);
  }
  await stopped;
  await Promise.all(
    certificates.map(({ certFile, keyFile, caFile }, index) =>
      start(index, dataFlag(index), `--tls-cert=${certFile}`, `--tls-key=${keyFile}`, `--tls-ca=${caFile}`),
    ),
  );
  await untilSafe(`--server=${tlsUrl}`, `--tls-ca=${certificates[0]!.caFile}`);

  await using secure = await connect(tlsUrl, { secret: SECRET, tls: { ca: pemOf(certificates[0]!).ca } });
  expect(await secure.getMany([...written, "deleted"])).toEqual([...written, undefined]);
  expect(await secure.increment("after")).toBe(1);
  await expect(plain.get("key:0")).rejects.toMatchObject({ code: "ERR_UNREACHABLE" });
  expect(await plain.getOrSet("key:0", () => "loaded")).toBe("loaded");
});
