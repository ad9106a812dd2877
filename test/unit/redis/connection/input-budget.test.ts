import { expect, test } from "vitest";
import { InputBudget } from "../../../../src/redis/connection/input-budget.ts";

const MIB = 1024 * 1024;

test("InputBudget.mayRead stops reading ahead at 8 MiB for all connections, until one catches up", () => {
  const budget = new InputBudget();
  const connections = [{}, {}, {}];

  expect(connections.map((connection) => budget.mayRead(connection, 3 * MIB))).toEqual([true, true, false]);
  expect(budget.mayRead(connections[0]!, 1_000)).toBe(true);
  expect(budget.mayRead(connections[2]!, 3 * MIB)).toBe(true);
});

test("InputBudget.mayKeep keeps at most 1,024 connections whose client has gone", () => {
  const budget = new InputBudget();

  const kept = Array.from({ length: 2_000 }, () => budget.mayKeep({}, 10)).filter(Boolean);

  expect(kept).toHaveLength(1_024);
});
