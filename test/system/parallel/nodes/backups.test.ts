// The steps of docs/operations.md, "Backup and restore", and folders that move, on real nodes.

import { cpSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import type { EmbeddedNode } from "../../../../src/index.ts";
import { findFreePorts } from "../../../../src/local/free-port.ts";
import { waitFor } from "../../../../src/local/wait.ts";
import { start, stopNodes } from "../../../support/redis-nodes.ts";
import { ringhold } from "../../../support/run-command.ts";

const PATIENT = { timeout: 20_000 };
const KEYS = Array.from({ length: 200 }, (_, index) => `key:${index}`);
let root: string;
let live: EmbeddedNode[];

async function startCluster(folder: string, addresses?: readonly string[]): Promise<EmbeddedNode[]> {
  const seeds = addresses ?? (await findFreePorts(3)).map((port) => `127.0.0.1:${port}`);
  const nodes = await Promise.all(
    seeds.map((listen, index) =>
      start({ name: `n${index}`, listen, join: seeds, data: join(root, folder, `n${index}`) }),
    ),
  );
  await untilSafe(nodes);
  return nodes;
}

async function untilSafe(nodes: readonly EmbeddedNode[]): Promise<void> {
  await waitFor(() => nodes.every((node) => node.status().isSafe), {
    what: "a safe cluster",
    timeoutMs: 60_000,
  });
}

async function setAll(value: string): Promise<void> {
  await live[0]!.cache(PATIENT).setMany(
    KEYS.map((key) => ({ key, value })),
    { write: "all" },
  );
}

async function valuesAt(node: EmbeddedNode): Promise<unknown[]> {
  return [...new Set(await node.cache(PATIENT).getMany(KEYS))];
}

beforeEach(async () => {
  root = mkdtempSync(join(tmpdir(), "ringhold-backup-"));
  live = await startCluster("data");
  const { url } = live[0]!;
  await setAll("snapshot");
  expect(await ringhold(["snapshot", "--server", url], { env: { RINGHOLD_URL: url } })).toMatchObject({
    code: 0,
  });
  // The application goes on writing while the operator copies.
  await setAll("backup");
  cpSync(join(root, "data"), join(root, "backup"), { recursive: true });
  await setAll("today");
});

afterEach(async () => {
  await stopNodes();
  rmSync(root, { recursive: true, force: true });
});

test.each([
  ["all folders", async () => (await startCluster("backup"))[0]!],
  ["one folder without join", () => start({ name: "n0", data: join(root, "backup", "n0") })],
])(
  "a copy of %s serves the backup beside its cluster, which its clear leaves alone",
  async (_, startCopy) => {
    const copy = await startCopy();

    expect(await valuesAt(copy)).toEqual(["backup"]);
    await copy.cache(PATIENT).clear();

    expect(await valuesAt(live[1]!)).toEqual(["today"]);
    await untilSafe(live);
  },
);

test("a cluster serves the backup after its folders were replaced while all nodes were stopped", async () => {
  const addresses = live.map(({ url }) => new URL(url).host);

  await stopNodes();
  renameSync(join(root, "data"), join(root, "replaced"));
  cpSync(join(root, "backup"), join(root, "data"), { recursive: true });
  const [restored] = await startCluster("data", addresses);

  expect(await valuesAt(restored!)).toEqual(["backup"]);
});

test.each(["its own folder without join", "a moved folder with join"])(
  "a node returns to its cluster at a new address, with %s",
  async (how) => {
    const [own, moved] = [join(root, "data", "n0"), join(root, "moved")];
    const isMoved = how.includes("moved");
    await live[0]!.stop();
    if (isMoved) cpSync(own, moved, { recursive: true });

    const options = isMoved ? { data: moved, join: new URL(live[1]!.url).host } : { data: own };
    const node = await start({ name: "n0", ...options });
    await untilSafe(live.with(0, node));

    expect(node.status().genesisId).toBe(live[1]!.status().genesisId);
    expect(await valuesAt(node)).toEqual(["today"]);
  },
);

test("startNode refuses a moved folder without join while the cluster runs without its node", async () => {
  await live[0]!.stop();
  cpSync(join(root, "data", "n0"), join(root, "moved"), { recursive: true });

  await expect(start({ name: "n0", data: join(root, "moved") })).rejects.toMatchObject({
    code: "ERR_INVALID_OPTION",
    message: expect.stringContaining(`set join to ${new URL(live[1]!.url).host}`) as string,
  });
});

test("startNode resolves in the running cluster when a member restarts without join and without a folder", async () => {
  const listen = new URL(live[0]!.url).host;
  await live[0]!.stop();

  const node = await start({ name: "n0", listen });

  expect(node.status().genesisId).toBe(live[1]!.status().genesisId);
  expect(await valuesAt(node)).toEqual(["today"]);
});

test("startNode stays apart from the cluster when its folder is the original, but the folder's writer runs", async () => {
  const [own, listen] = [join(root, "data", "n0"), new URL(live[0]!.url).host];
  await live[0]!.stop();
  const successor = await start({ name: "n0", listen, join: new URL(live[1]!.url).host });
  await untilSafe(live.with(0, successor));

  const trial = await start({ name: "trial", data: own });

  expect(trial.status().genesisId).not.toBe(live[1]!.status().genesisId);
});
