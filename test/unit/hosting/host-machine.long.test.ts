// Searches the host's state machine for violations of its rules, and shows that the search catches mutants.
// HOST_DEPTH=11 searches deeper.

import { readFileSync } from "node:fs";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import { expect, test } from "vitest";
import { stepHost } from "../../../src/hosting/machine/host-machine.ts";
import { budget } from "../../support/budget.ts";
import { RULES, type Setup, search } from "./host-model.ts";

const DEPTH = Number(process.env.HOST_DEPTH ?? budget(7, 5));
const SOURCE = fileURLToPath(new URL("../../../src/hosting/machine/host-machine.ts", import.meta.url));

const SETUPS = {
  "restarts of a single member": { node: "alone", cast: ["app", "restarted", "release"] },
  "a full local cache": { node: "local", cast: ["app", "option", "release"], isFull: true },
  "a full cache with a data folder": { node: "data", cast: ["app", "release"], isFull: true },
  "changed options in a cluster": { node: "member", cast: ["app", "option", "refused"] },
  "a release in a full cluster": { node: "member", cast: ["app", "release"], isFull: true },
  "a thread and a child": { node: "data", cast: ["app", "thread", "child"] },
  "two services": { node: "alone", cast: ["app", "otherService", "restarted"], isInService: true },
  "a survivor and a Redis port": { node: "local", cast: ["app", "survivor", "redis"] },
} satisfies Record<string, Setup>;

test.each(Object.entries(SETUPS))(
  "stepHost keeps its rules in every order of events with %s",
  (name, setup) => {
    const states = search(stepHost, setup, DEPTH);

    if (process.env.HOST_DEPTH) console.log(name, states);
    expect(states).toEqual(expect.any(Number));
  },
);

type Mutant = readonly [
  title: string,
  rule: keyof typeof RULES,
  setup: keyof typeof SETUPS,
  from: string,
  to: string,
];

const MUTANTS: readonly Mutant[] = [
  ["ends for a wrong secret", "lastCopy", "restarts of a single member", ' && state.copy !== "last"', ""],
  ["ends when a restart fails", "lastCopy", "restarts of a single member", 'if (state.copy !== "last") ', ""],
  [
    "ends when its successor dies",
    "lastCopy",
    "restarts of a single member",
    '"transferring") state.phase = "stopped"',
    '"transferring") this.#end()',
  ],
  ["trusts a snapshot that failed", "lastCopy", "a full cache with a data folder", 'copy === "last" || ', ""],
  ["copies what does not fit", "memory", "a full local cache", "!this.#world.hasRoom()", "false"],
  [
    "starts a process for every change",
    "memory",
    "changed options in a cluster",
    'isInPlace ? "inPlace" : ',
    "",
  ],
  [
    "ignores a refusal",
    "check",
    "changed options in a cluster",
    'case "turnTaken":',
    'case "turnTaken": case "declined":',
  ],
  ["takes no turn", "turns", "a release in a full cluster", "!change.hasTurn", "false"],
  ["skips the safety check", "turns", "a release in a full cluster", '? "safety"', '? "stop"'],
  [
    "counts connections",
    "lastProcess",
    "a thread and a child",
    'if (ends === "process") for',
    "if (false) for",
  ],
  [
    "forgets a main thread that closes",
    "lastProcess",
    "a thread and a child",
    "!user.isMainThread || dependents",
    "true || dependents",
  ],
  ["lets its service end", "lastProcess", "two services", "if (!this.#isEvicted()) ", ""],
  ["ignores survivors", "locks", "a survivor and a Redis port", "!clusterIds.includes(id)", "false"],
  ["never revives a child", "progress", "a thread and a child", 'user.status = "active"', "{}"],
];

test.each(MUTANTS)("The search catches a host that %s", async (_title, rule, setup, from, to) => {
  const source = readFileSync(SOURCE, "utf8");
  expect(source).toContain(from);
  const stdin = { contents: source.replace(from, to), loader: "ts", resolveDir: dirname(SOURCE) } as const;
  const { outputFiles } = await build({
    stdin,
    bundle: true,
    write: false,
    globalName: "mutant",
    logLevel: "silent",
  });
  const mutant = new Function(`${outputFiles[0]!.text}; return mutant.stepHost`)() as typeof stepHost;

  expect(String(search(mutant, SETUPS[setup], 9))).toContain(RULES[rule]);
});
