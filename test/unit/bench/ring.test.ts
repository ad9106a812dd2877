// `ringhold bench ring`: its figures against slow, obvious counts, its options, and its picture.

import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { allSlots, SLOT_COUNT } from "../../../src/base/ids.ts";
import { buildRings, figuresOf } from "../../../src/benchmarks/ring/layouts.ts";
import { runProgram } from "../../../src/cli/program.ts";
import type { Ring } from "../../../src/core/ring/ring.ts";
import { loadHashes } from "../../../src/io/hashes.ts";

const hashes = await loadHashes();

type Lists = readonly (readonly unknown[])[];
const listsOf = (ring: Ring): Lists => allSlots().map((slot) => ring.preferenceList(slot));

function movedShare(before: Lists, after: Lists): number {
  const moved = after.flatMap((list, index) => list.filter((node) => !before[index]!.includes(node)));
  return moved.length / after.flat().length;
}

async function run(...args: string[]) {
  const spies = [process.stdout, process.stderr].map((each) => vi.spyOn(each, "write").mockReturnValue(true));
  const code = await runProgram(["bench", "ring", ...args]);
  const [stdout = "", stderr = ""] = spies.map((spy) => spy.mock.calls.flat().join(""));
  vi.restoreAllMocks();
  return { code, stdout, stderr };
}

test.each([
  [[2], 3],
  [[3], 3],
  [[5], 1],
  [[10], 3],
  [[3, 3, 1], 3],
  [[1, 1, 3], 3],
])("figuresOf agrees with a count of every copy, for the nodes %j and %d replicas", (zones, replicas) => {
  const rings = buildRings({ zones, replicas }, hashes);
  const { nodes, fullest, join, removal } = figuresOf(rings);
  // 27,720 is a multiple of all sizes that occur, and so has every pair of remainders equally often.
  const modulo = (count: number): Lists =>
    Array.from({ length: 27_720 }, (_, hash) =>
      Array.from({ length: Math.min(replicas, count) }, (_, copy) => (hash + copy) % count),
    );

  const before = listsOf(rings.ring);
  const copies = before.flat();
  const most = Math.max(...rings.members.map(({ id }) => copies.filter((each) => each === id).length));
  expect(fullest).toBeCloseTo(most / (copies.length / nodes), 6);
  for (const [figures, { after }] of [
    [join, rings.join],
    [removal!, rings.removal!],
  ] as const) {
    expect(figures.moved).toBeCloseTo(movedShare(before, listsOf(after)), 6);
    expect(figures.modulo).toBeCloseTo(movedShare(modulo(nodes), modulo(after.members.length)), 6);
    expect(figures.ideal).toBeLessThanOrEqual(Math.min(figures.moved, figures.modulo) + 1e-9);
  }
  if (zones.length === 1) expect(join.ideal).toBeCloseTo(1 / (nodes + 1), 2);
});

test.each(["5,10,50", "5 10 50", "5, 10, 50"])(
  "bench ring --nodes '%s' prints a row for each size",
  async (list) => {
    const { code, stdout } = await run("--nodes", list);

    expect(code).toBe(0);
    expect(stdout.match(/^ *\d+(?= +1\.\d\d .*%)/gm)?.map(Number)).toEqual([5, 10, 50]);
  },
);

test("bench ring --json follows --zones, --replicas and --weights, and has no removal for one node", async () => {
  const json = async (flags: string) => JSON.parse((await run("--json", ...flags.split(" "))).stdout).results;

  expect(await json("--nodes 10 --zones 3")).toMatchObject([{ zones: [4, 3, 3], tolerates: "zone" }]);
  expect(await json("--nodes 1,5+1 --replicas 1")).toMatchObject([
    { nodes: 1, removal: null },
    { nodes: 6, zones: [5, 1], tolerates: "nothing" },
  ]);
  expect((await json("--nodes 9 --weights 2,2,2"))[0].join.ideal).toBeCloseTo(1 / 13, 2);
});

test.each([
  ["--nodes 1024", "--nodes must be a whole number from 1 to 1023"],
  ["--nodes 1000+24", "--nodes must be a whole number from 1 to 1023"],
  ["--nodes 1,000", "without a comma"],
  ["--nodes ,", "'--nodes <size,...>' argument ',' is invalid"],
  ["--zones 1,3", "'--zones <count>' argument '1,3' is invalid"],
  ["--zones 6", "more than the 5 nodes"],
  ["--nodes 3+3 --zones 2", "omit --zones"],
  ["--weights 65", "from 1 to 64"],
])("bench ring %s exits 2, and says '%s'", async (flags, message) => {
  expect(await run(...flags.split(" "))).toEqual({
    code: 2,
    stdout: "",
    stderr: expect.stringContaining(message),
  });
});

test("bench ring --svg draws every slot once by owner, and in black those that get another owner", async () => {
  const folder = mkdtempSync(join(tmpdir(), "ringhold-ring-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const { ring, join: change } = buildRings({ zones: [5], replicas: 3 }, hashes);

  await run("--nodes", "5,1", "--svg", join(folder, "ring.svg"));

  const svg = readFileSync(join(folder, "ring.svg"), "utf8");
  const [owners = [], fates = []] = svg
    .split("rotate(-90)")
    .slice(1)
    .map((band) =>
      [...band.matchAll(/r="(\d+)" stroke="(.+?)" stroke-dasharray="0 \S+ (\S+)/g)].map(
        ([, r, colour, length]) => ({
          colour,
          share: Number(length) / (2 * Math.PI * Number(r)),
        }),
      ),
    );
  const total = (arcs: typeof owners) => arcs.reduce((sum, { share }) => sum + share, 0);
  const moved = allSlots().filter((slot) => ring.ownerOf(slot) !== change.after.ownerOf(slot));
  expect(new Set(owners.map(({ colour }) => colour)).size).toBe(5);
  expect(total(owners)).toBeCloseTo(1, 3);
  expect(total(fates.filter(({ colour }) => colour === "#111111"))).toBeCloseTo(moved.length / SLOT_COUNT, 3);
  expect(svg).not.toMatch(/NaN|Infinity|undefined/);
});
