// `npm run sim -- races`: explores the matrix of races, or repeats one.

import { parseArgs } from "node:util";
import { loadHashes } from "../../../src/io/hashes.ts";
import type { ClusterOptions } from "./cluster.ts";
import { runCrowd } from "./crowd.ts";
import { Explorer } from "./explorer.ts";
import { classesOf, drawMatrix, drawTriples } from "./matrix.ts";
import type { Race } from "./race.ts";

const HELP = `npm run sim -- races [options]

  --seed N        the draw of the matrix (default 1); --seeds COUNT draws further ones
  --runs N        the most orders of one race (default 10)
  --triples N     instead of all pairs, N races of three calls for each seed, which also draws the clocks
  --minutes N     start no further race after this time
  --events        add a crash or a ring change to each race
  --only REGEXP   only races whose JSON matches, such as '"all".*expire'
  --share X       only this share of the races, at random
  --race JSON     one race, as a fault prints it; with --script 'A > r2, r2 > r1' in that order, and --trace
  --classes       print the classes of calls
  --crowd         instead of races, many callers at the Redis ports for each seed`;

export async function exploreRaces(args: string[]): Promise<number> {
  const [text, flag] = [{ type: "string" }, { type: "boolean" }] as const;
  const texts = { seed: text, seeds: text, runs: text, only: text, share: text, race: text, script: text };
  const { values } = parseArgs({
    args,
    options: {
      ...texts,
      triples: text,
      minutes: text,
      events: flag,
      classes: flag,
      crowd: flag,
      trace: flag,
      help: flag,
    },
  });
  if (values.help) return print(HELP);
  const seeds = Array.from(
    { length: Number(values.seeds ?? 1) },
    (_, index) => Number(values.seed ?? 1) + index,
  );
  const trace = values.trace ? (line: string) => console.log(line.slice(0, 600)) : undefined;
  const options = { hashes: await loadHashes(), trace };
  if (values.crowd) return runCrowds(seeds, options);
  const explorer = new Explorer(options);
  const given: Race | undefined = values.race && JSON.parse(values.race);
  const classes = given === undefined ? await classesOf(explorer) : [];
  if (values.classes)
    return print(classes.map((calls) => [...new Set(calls.map(({ name }) => name))].join(", ")).join("\n\n"));
  const draw = values.triples === undefined ? drawMatrix : drawTriples;
  const [count, hasEvents] = [Number(values.triples), values.events === true];
  const drawn = seeds.flatMap((seed) => draw(classes, { seed, count, hasEvents }));
  const untilMs = performance.now() + 60_000 * Number(values.minutes ?? Number.POSITIVE_INFINITY);
  const isWanted = (race: Race) =>
    new RegExp(values.only ?? "").test(JSON.stringify(race)) && Math.random() < Number(values.share ?? 1);
  let faults = 0;
  for (const race of given === undefined ? drawn.filter(isWanted) : [given]) {
    if (performance.now() > untilMs) break;
    const fault = await (values.script === undefined
      ? explorer.explore(race, Number(values.runs ?? 10))
      : explorer.replay(race, values.script));
    if (fault === undefined) continue;
    faults++;
    console.log(`${await explorer.describe(fault, values.script === undefined)}\n`);
  }
  const { races, exhausted, runs, orders } = explorer.totals;
  console.log(`${classes.flat().length} calls in ${classes.length} classes`);
  console.log(`${races} races, ${exhausted} of them in every order; ${orders} orders in ${runs} runs`);
  for (const [name, count] of explorer.excuses) console.log(`excused ${count} times: ${name}`);
  console.log(`${faults} faults`);
  return faults === 0 ? 0 : 1;
}

async function runCrowds(seeds: readonly number[], options: ClusterOptions): Promise<number> {
  let faults = 0;
  for (const seed of seeds)
    await runCrowd(seed, options).catch((error) => {
      faults++;
      console.log(`${error.message}\nrepeat: npm run sim -- races --crowd --seed ${seed}\n`);
    });
  console.log(`${faults} faults in ${seeds.length} seeds`);
  return faults === 0 ? 0 : 1;
}

function print(text: string): number {
  console.log(text);
  return 0;
}
