import { expect, test, vi } from "vitest";
import {
  CommitCoordinator,
  type CommitCoordinatorParts,
} from "../../../../src/core/transactions/commit-coordinator.ts";
import { at } from "../fixture.ts";

const ITEM = {
  condition: "none",
  ifVersion: 0,
  isRead: false,
  value: undefined,
  format: 0,
  expiresAt: 0,
} as const;
const TIMED_OUT = {
  kind: "failed",
  id: 0,
  code: "ERR_TIMEOUT",
  message: "",
  applied: "maybe",
  elsewhere: true,
} as const;

test.each([
  [9_000, []],
  [10_000, [false]],
])(
  "CommitCoordinator aborts a batched commit only when a prepare has failed for 10 s: %i ms",
  (ms, decisions) => {
    const [call, decide] = [vi.fn<CommitCoordinatorParts["call"]>(), vi.fn()];
    const tasks = { register: vi.fn(), wake: vi.fn(), nextOperation: () => ({ opClient: 1, opSeq: 1 }) };
    const parts = {
      transactions: { clearedVersionOf: () => 0, outcomeOf: vi.fn(), decide },
      call,
      tasks,
      preparing: new Set(),
    };
    const batches = ["a", "b"].map((key) => [{ key, ...ITEM }]);
    const plan = { record: "r", batches, isRepeat: false, begunAt: 0, untilMs: 90_000 };
    new CommitCoordinator(parts as unknown as CommitCoordinatorParts, plan, vi.fn()).start(at(0));

    call.mock.calls[0]![1](TIMED_OUT, at(ms));

    expect(decide.mock.calls.map(([, { isCommitted }]) => isCommitted)).toEqual(decisions);
  },
);

test.each([
  [250, 0],
  [251, 50],
])("CommitCoordinator that has prepared after %i ms commits %i ms later", (ms, waitMs) => {
  const [call, decide] = [vi.fn<CommitCoordinatorParts["call"]>(), vi.fn()];
  let nowMs = ms;
  const tasks = {
    ...{ register: vi.fn(), forget: vi.fn(), nextOperation: () => ({ opClient: 1, opSeq: 1 }) },
    wake(task: CommitCoordinator, atMs: number) {
      nowMs = atMs;
      task.timer(at(atMs));
    },
  };
  const transactions = { clearedVersionOf: () => 0, outcomeOf: vi.fn(), decide };
  const parts = { transactions, call, tasks, preparing: new Set() };
  const plan = {
    record: "r",
    batches: [[{ key: "a", ...ITEM }]],
    isRepeat: false,
    begunAt: 0,
    untilMs: 2_000,
  };
  new CommitCoordinator(parts as unknown as CommitCoordinatorParts, plan, vi.fn()).start(at(0));

  call.mock.calls[0]![1]({ kind: "written", id: 0, outcome: true }, at(ms));

  expect([decide.mock.calls[0]![1].isCommitted, nowMs - ms]).toEqual([true, waitMs]);
});
