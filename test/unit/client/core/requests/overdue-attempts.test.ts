import { describe, expect, test } from "vitest";
import { CLIENT_TIMING } from "../../../../../src/client/core/contract/timeouts-and-limits.ts";
import { NodeLink } from "../../../../../src/client/core/links/node-link.ts";
import {
  judgeOverdue,
  type OverdueAttempt,
} from "../../../../../src/client/core/requests/overdue-attempts.ts";

const NOW_MS = 10_000;

interface NodeState {
  /** How long its last answer took. Its unloaded latency is 1 ms. */
  readonly latencyMs?: number;
  /** For how long it has owed a reply. */
  readonly silentMs?: number;
  readonly inFlight?: number;
  readonly writtenAgoMs?: number;
  /** When it was last blamed for a delay. */
  readonly lateAgoMs?: number;
  readonly isTransferring?: boolean;
  readonly isResponsive?: boolean;
}

interface Situation extends Partial<Pick<OverdueAttempt, "kind" | "isNodeAtFault">> {
  readonly waitedMs: number;
  readonly timeoutMs?: number;
  readonly areTwoLeft?: boolean;
  readonly node?: NodeState;
  readonly others?: readonly NodeState[];
}

function linkOf(state: NodeState, index: number): NodeLink {
  const { latencyMs = 2, silentMs = 0, inFlight = 1, writtenAgoMs = NOW_MS, lateAgoMs } = state;
  const link = new NodeLink(`n${index}`, CLIENT_TIMING, 0);
  const heardMs = NOW_MS - silentMs;
  link.load.base.sample(1, 1);
  link.health.heard(heardMs);
  link.health.answered(heardMs - latencyMs, heardMs);
  if (state.isTransferring) link.health.progressed(heardMs);
  for (let count = 0; count < inFlight; count++) link.sent({ sentMs: heardMs, bytes: 0, cost: 1 }, heardMs);
  if (lateAgoMs !== undefined) link.health.circuitBreaker.failed(0, NOW_MS - lateAgoMs);
  link.health.writtenMs = NOW_MS - writtenAgoMs;
  link.health.isResponsive = state.isResponsive ?? true;
  return link;
}

/** Judges an attempt at node n0. By default it is a read, and two other nodes are healthy. */
function judge({
  waitedMs,
  timeoutMs = 1_000,
  node = {},
  others = [{}, {}],
  areTwoLeft = false,
  ...rest
}: Situation) {
  const links = [node, ...others].map(linkOf);
  const sentMs = NOW_MS - waitedMs;
  const attempt = { link: links[0]!, sentMs, deadlineMs: sentMs + timeoutMs, isNodeAtFault: true };
  const {
    action,
    silent = [],
    isBlamed,
  } = judgeOverdue({ ...attempt, kind: "other", ...rest }, { links, areTwoLeft }, NOW_MS);
  return { action, silent: silent.map(({ address }) => address), isBlamed: isBlamed === true };
}

const both = (state: NodeState): readonly NodeState[] => [state, state];

/** Each of the nodes takes `latencyMs`, and the first has been silent since the attempt was sent. */
const frozenAmong = (latencyMs: number, silentMs: number): Situation => ({
  waitedMs: silentMs,
  node: { latencyMs, silentMs },
  others: both({ latencyMs }),
});

describe("judgeOverdue", () => {
  test.each([
    ["fails over", "another node has missed a heartbeat", {}, [{ silentMs: 370 }, {}], ["n1"]],
    ["waits", "its node is silent, but has missed no heartbeat", { silentMs: 369 }, both({}), []],
    ["waits", "all nodes have stalled", { silentMs: 400 }, both({ silentMs: 400 }), []],
  ])("row 1: %s for a commit when %s", (_, __, node, others, silent) => {
    const action = silent.length > 0 ? "failOver" : "wait";

    expect(judge({ kind: "commit", waitedMs: 500, node, others })).toMatchObject({ action, silent });
  });

  test.each([
    [120, 2],
    [200, 100],
    [450, 900],
  ])("row 2: avoids a node after %i ms of silence when all nodes take %i ms", (silentMs, latencyMs) => {
    expect(judge(frozenAmong(latencyMs, silentMs - 1))).toMatchObject({ action: "wait", silent: [] });
    expect(judge(frozenAmong(latencyMs, silentMs))).toMatchObject({ action: "failOver", silent: ["n0"] });
  });

  test("row 2: avoids a node only after 450 ms of silence when two of three are left", () => {
    const twoLeft = { others: [{}], areTwoLeft: true };

    expect(judge({ ...frozenAmong(2, 449), ...twoLeft }).action).toBe("wait");
    expect(judge({ ...frozenAmong(2, 450), ...twoLeft })).toMatchObject({
      action: "failOver",
      silent: ["n0"],
    });
  });

  test("row 2: avoids a silent node with a backlog when one other node is fast", () => {
    const node = { latencyMs: 150, silentMs: 120, inFlight: 16, writtenAgoMs: 120 };

    const verdict = judge({ kind: "write", waitedMs: 120, node, others: [{ latencyMs: 150 }, {}] });

    expect(verdict).toMatchObject({ action: "failOver", silent: ["n0"] });
  });

  test.each([
    ["wait", 149, 149],
    ["wait", 149, 250],
    ["failOver", 150, 150],
  ])(
    "row 3: returns %s after %i of 300 ms at a busy node, silent for %i ms",
    (action, waitedMs, silentMs) => {
      const node = { latencyMs: 150, silentMs, inFlight: 16 };

      const verdict = judge({ waitedMs, timeoutMs: 300, node, others: both({ latencyMs: 150 }) });

      expect(verdict).toMatchObject({ action, silent: [] });
    },
  );

  test("row 4: waits without blame while a large frame is moving", () => {
    const verdict = judge({ waitedMs: 800, node: { isTransferring: true } });

    expect(verdict).toMatchObject({ action: "wait", isBlamed: false });
  });

  test.each([
    ["wait", 16, 101],
    ["failOver", 15, 101],
    ["failOver", 16, 100],
  ])(
    "row 5: returns %s for %i calls of 400 ms when another node takes %i ms",
    (action, inFlight, latencyMs) => {
      const node = { latencyMs: 400, inFlight };

      expect(judge({ waitedMs: 600, node, others: [{ latencyMs }, {}] }).action).toBe(action);
    },
  );

  test.each([
    ["wait", "write", 799, 449],
    ["failOver", "write", 799, 450],
    ["failOver", "write", 800, 449],
    ["failOver", "other", 799, 449],
  ] as const)(
    "row 6: returns %s for kind %s after %i ms when its node finished a write of 100 ms %i ms ago",
    (action, kind, waitedMs, writtenAgoMs) => {
      expect(judge({ kind, waitedMs, node: { latencyMs: 100, writtenAgoMs } }).action).toBe(action);
    },
  );

  test.each([
    ["failOver", true, "the node was late just before", { node: { lateAgoMs: 500 } }],
    ["wait", true, "it was late long ago", { node: { lateAgoMs: 2_000 } }],
    ["wait", true, "it was late after this attempt began", { node: { lateAgoMs: 100 } }],
    ["wait", false, "the node may not be at fault", { node: { lateAgoMs: 500 }, isNodeAtFault: false }],
    [
      "wait",
      false,
      "another node is slow too",
      { node: { lateAgoMs: 500 }, others: [{ latencyMs: 30 }, {}] },
    ],
    ["failOver", true, "the node is avoided already", { node: { isResponsive: false } }],
  ])("row 7: returns %s and isBlamed %s after 120 ms when %s", (action, isBlamed, _, situation) => {
    expect(judge({ waitedMs: 120, ...situation })).toMatchObject({ action, isBlamed });
  });

  test("row 8: waits and avoids no node when all have stalled", () => {
    const verdict = judge({ waitedMs: 800, node: { silentMs: 800 }, others: both({ silentMs: 800 }) });

    expect(verdict).toEqual({ action: "wait", silent: [], isBlamed: false });
  });

  test.each([
    ["wait", "write", 600, [150, 150]],
    ["failOver", "write", 601, [150, 150]],
    ["failOver", "write", 450, [150, 20]],
    ["failOver", "write", 450, []],
    ["failOver", "other", 450, [150, 150]],
  ] as const)(
    "row 9: returns %s for kind %s after %i ms when the other nodes take %j ms",
    (action, kind, waitedMs, latencies) => {
      const others = latencies.map((latencyMs) => ({ latencyMs }));

      expect(judge({ kind, waitedMs, others }).action).toBe(action);
    },
  );

  test.each([
    [450, 1_000],
    [150, 300],
  ])("row 10: fails over from a live node after %i ms with a timeout of %i", (waitedMs, timeoutMs) => {
    expect(judge({ waitedMs: waitedMs - 1, timeoutMs }).action).toBe("wait");
    expect(judge({ waitedMs, timeoutMs })).toMatchObject({ action: "failOver", silent: [] });
  });
});
