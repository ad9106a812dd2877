import { expect, test } from "vitest";
import { budget } from "../../../support/budget.ts";
import { CREDULOUS, CURRENT, HASTY } from "./rules.ts";
import { search } from "./search.ts";
import { initialState } from "./state.ts";

const DEPTH = budget(4, 3);

const starts = [1, 2, 3, 4, 5].flatMap((size) =>
  (["list", "name"] as const).map((seeds) => ({ size, seeds })),
);

test.each(starts)(
  `search finds no violation in ${DEPTH} events from $size nodes with seeds by $seeds`,
  ({ size, seeds }) => {
    const { states, violations } = search(initialState(size, seeds), { rules: CURRENT, depth: DEPTH });

    expect(violations).toEqual({});
    expect(states).toBeGreaterThan(budget(100));
  },
);

test.each([
  { seeds: "sided", size: 2 },
  { seeds: "sided", size: 3 },
  { seeds: "sided", size: 4 },
  { seeds: "one-of", size: 3 },
  { seeds: "three-of", size: 3 },
  { seeds: "three-of", size: 4 },
] as const)(
  "search finds that two sides serve with the credulous rules only, from $size nodes whose name answers $seeds",
  ({ size, seeds }) => {
    const violationsWith = (rules: typeof CURRENT) =>
      search(initialState(size, seeds), { rules, depth: 4, only: /^(crash A|partition|start|recover)/ })
        .violations;

    expect(violationsWith(CREDULOUS)).toHaveProperty(["two sides serve"]);
    expect(violationsWith(CURRENT)).toEqual({});
  },
);

// Each search is limited to some kinds of events, so that it is deep enough and still quick.
test.each([
  {
    incident: "workers start on a machine that is cut off",
    violation: "a healthy cluster loses its data",
    size: 3,
    seeds: "list",
    depth: 6,
    only: /^(partition|start . beside|recover|heal|merge)/,
  },
  {
    incident: "a replaced instance returns after a deploy",
    violation: "an old value is read",
    size: 2,
    seeds: "name",
    depth: 8,
    only: /^(partition|unlist B|start C$|recover|delete at A|stop A|heal|merge)/,
  },
  {
    incident: "a bad release crashes",
    violation: "newcomers take the cluster down",
    size: 3,
    seeds: "name",
    depth: 5,
    only: /^(start|crash|evict)/,
  },
  {
    incident: "only the node that crashed first restarts with its snapshot",
    violation: "an old value is read",
    size: 3,
    seeds: "list",
    depth: 8,
    only: /^(delete|crash|found|restart (C with its|[AB] without))/,
  },
] as const)(
  "search finds that $violation with the hasty rules only, when $incident",
  ({ violation, size, seeds, ...limits }) => {
    const violationsWith = (rules: typeof CURRENT) =>
      search(initialState(size, seeds), { rules, ...limits }).violations;

    expect(violationsWith(HASTY)).toHaveProperty([violation]);
    expect(violationsWith(CURRENT)).toEqual({});
  },
);
