import { beforeEach, describe, expect, test, vi } from "vitest";
import { CacheError } from "../../../../../src/base/errors.ts";
import { ClientStats } from "../../../../../src/client/calls/client-stats.ts";
import type {
  CallReply,
  CallRequest,
  Claimed,
} from "../../../../../src/client/core/contract/state-machine-types.ts";
import { InFlightWork } from "../../../../../src/client/driver/in-flight-work.ts";
import { Loader } from "../../../../../src/client/features/loading/loader.ts";
import type {
  LoadContext,
  LoadedValue,
  LoadPlan,
} from "../../../../../src/client/features/loading/loader-types.ts";

const NONE = {
  kind: "claimed",
  id: 0,
  key: "k",
  found: false,
  format: 0,
  value: new Uint8Array(0),
  expiresAt: 0,
  version: 0,
  address: "a:1",
} as const;
const YOURS = { ...NONE, status: "yours", version: 7 } as const;
const held = (value: number) => ({ found: true, value: new Uint8Array([value]) });

/** Creates a promise together with the functions that settle it. */
function deferred<T>() {
  let resolve!: (value: T) => void;
  let reject!: (error: unknown) => void;
  const promise = new Promise<T>((...both) => {
    [resolve, reject] = both;
  });
  return { promise, resolve, reject };
}

describe("Loader", () => {
  let calls: CallRequest[];
  /** The timeout of each request for a load lease (a claim). */
  let timeouts: (number | undefined)[];
  let claims: (Claimed | CacheError)[];
  let stats: ClientStats;
  let loader: Loader;
  let nowMs: number;
  let isKept: boolean;
  /** The fake cluster answers a delete when this promise settles. */
  let deletion: ReturnType<typeof deferred<void>>;
  let loads: LoadContext<unknown>[];
  /** Whether the node that grants load leases is a replica of the key. */
  let isReplica: boolean;
  let timers: Set<{ readonly ms: number; readonly run: () => void }>;
  /** How long a request for a load lease takes. By default, it takes its full `waitMs`. */
  let claimMs: number | undefined;
  let errors: unknown[];

  const plan = (load: () => Promise<unknown>, over: Partial<LoadPlan & LoadedValue> = {}): LoadPlan => ({
    key: "k",
    timeoutMs: 30,
    loadTimeoutMs: 0,
    stats,
    onError: (error) => void errors.push(error),
    load: async (context: LoadContext<unknown>) => {
      loads.push(context);
      return {
        ttlMs: 100,
        staleMs: 0,
        isPinned: false,
        isEvictedLast: false,
        tags: [],
        namespace: "",
        outerTags: [],
        emptyMs: 0,
        isStorable: true,
        ...over,
        value: await load(),
      };
    },
    ...over,
  });
  const fetch = async (...given: Parameters<Loader["fetch"]>) => (await loader.fetch(...given))();
  const kinds = () => calls.map(({ kind }) => kind);
  /** Advances the clock by `ms`, and fires the timers that were set for exactly that duration. */
  const fire = async (ms: number) => {
    await vi.waitFor(() => expect([...timers].map((timer) => timer.ms)).toContain(ms));
    nowMs += ms;
    for (const timer of [...timers]) if (timer.ms === ms && timers.delete(timer)) timer.run();
    await new Promise(setImmediate);
  };
  const setTimer = (ms: number, run: () => void) => {
    const timer = { ms, run };
    timers.add(timer);
    return () => void timers.delete(timer);
  };

  beforeEach(() => {
    calls = [];
    timeouts = [];
    loads = [];
    claims = [];
    nowMs = 0;
    isKept = true;
    isReplica = false;
    timers = new Set();
    claimMs = undefined;
    errors = [];
    deletion = deferred();
    stats = new ClientStats();
    loader = new Loader({
      async call(request, plan): Promise<CallReply> {
        calls.push(request);
        if (request.kind === "claim") timeouts.push(plan?.timeoutMs);
        if (request.kind === "write" && request.change.type === "put" && request.change.value === undefined)
          await deletion.promise;
        if (request.kind === "write") return { kind: "written", id: 0, outcome: isKept };
        nowMs += claimMs ?? (request.kind === "claim" ? request.waitMs : 0);
        const answer = claims.length > 1 ? claims.shift()! : claims[0]!;
        if (answer instanceof CacheError) throw answer;
        return answer;
      },
      release: async (request) => void calls.push(request),
      copyOf: ({ found, value }) => (found ? () => value[0] : undefined),
      encode({ value, ttlMs, emptyMs, isStorable }) {
        const bytes = new Uint8Array([Number(value)]);
        const isStored = isStorable && (value !== undefined || emptyMs > 0);
        return { copy: () => value, storable: isStored ? { value: bytes, format: 2, ttlMs } : undefined };
      },
      nowMs: () => nowMs,
      wallMs: () => 1_000,
      isReplica: () => isReplica,
      after: setTimer,
      later: setTimer,
      inFlight: new InFlightWork(),
    });
  });

  test("loads by itself when a quorum read does not confirm the value that one replica calls fresh", async () => {
    claims = [{ ...YOURS, ...held(4), status: "fresh" }];

    const value = await fetch(plan(async () => 5, { confirm: async () => undefined }));

    expect(value).toBe(5);
  });

  test("loads once for all callers of this process, and keeps the value under the version of the claim", async () => {
    claims = [YOURS];
    const source = deferred<number>();

    const all = [1, 2, 3].map(() => fetch(plan(() => source.promise)));
    source.resolve(5);

    expect(await Promise.all(all)).toEqual([5, 5, 5]);
    expect(loads).toHaveLength(1);
    expect(calls[1]).toMatchObject({
      ...{ kind: "write", key: "k" },
      change: { type: "put", condition: "version", ifVersion: 7, expiresAt: 1_100 },
    });
  });

  test("takes the value of another client as soon as it is there", async () => {
    claims = [
      { ...NONE, status: "taken" },
      { ...NONE, status: "taken" },
      { ...NONE, ...held(9), status: "fresh" },
    ];

    expect(await fetch(plan(async () => 1))).toBe(9);
    expect([kinds(), loads]).toEqual([["claim", "claim", "claim"], []]);
    // The first request does not wait. The wait then doubles, so a slow cluster is polled less and less
    // often.
    expect(calls.map((call) => call.kind === "claim" && call.waitMs)).toEqual([0, 50, 100]);
    // Each timeout is the caller's 30 ms plus the wait for the other client's load.
    expect(timeouts).toEqual([30, 80, 130]);
  });

  test("answers what is stale at once, and renews it behind", async () => {
    claims = [{ ...YOURS, ...held(4) }];
    const source = deferred<number>();

    const value = await fetch(plan(() => source.promise));
    const keptBefore = kinds().includes("write");
    source.resolve(5);
    await new Promise(setImmediate);

    expect([value, keptBefore, kinds().includes("write"), loads[0]?.stale]).toEqual([4, false, true, 4]);
    expect(loads[0]?.signal.aborted).toBe(false);
  });

  test("gives nothing that was loaded before a change to those who came after it", async () => {
    claims = [YOURS, { ...NONE, ...held(9), status: "fresh" }];
    const source = deferred<number>();
    const early = fetch(plan(() => source.promise));
    await vi.waitFor(() => expect(loads).toHaveLength(1));

    nowMs++;
    const late = [1, 2].map(() => fetch(plan(async () => 0)));
    isKept = false;
    source.resolve(5);

    expect([await early, await Promise.all(late)]).toEqual([5, [9, 9]]);
    expect(kinds().filter((kind) => kind === "claim")).toHaveLength(2);
  });

  test("gives a loaded value to those who came late when nothing newer was there", async () => {
    claims = [YOURS];
    const source = deferred<number>();
    const early = fetch(plan(() => source.promise));
    await vi.waitFor(() => expect(loads).toHaveLength(1));

    nowMs++;
    const late = fetch(plan(async () => 0));
    source.resolve(5);

    expect(await Promise.all([early, late])).toEqual([5, 5]);
    expect(loads).toHaveLength(1);
  });

  test.each<[string, Claimed, () => Promise<unknown>]>([
    ["another client's load may fail", { ...NONE, ...held(4), status: "taken" }, async () => 5],
    ["its own load fails", { ...YOURS, ...held(4) }, () => Promise.reject(new Error("no database"))],
  ])("sees to a stale value once more, for %s", async (_, answer, load) => {
    claims = [answer, { ...YOURS, ...held(4) }];
    const value = await fetch(plan(load));
    const before = loads.length;

    await fire(600);

    await vi.waitFor(() => expect(loads).toHaveLength(before + 1));
    expect(value).toBe(4);
  });

  test("keeps a right that ends by itself where the value was stored", async () => {
    claims = [YOURS];
    isReplica = true;

    await fetch(plan(async () => 5));
    await new Promise(setImmediate);

    expect(kinds()).toEqual(["claim", "write"]);
  });

  test("reads for those who may load nothing", async () => {
    claims = [new CacheError("ERR_FORBIDDEN", "reads only")];

    const value = await fetch({ ...plan(async () => 1), read: async () => () => 6 });

    expect([value, loads, stats.snapshot().hits]).toEqual([6, [], 1]);
  });

  test("gives the right back when what was loaded is no value", async () => {
    claims = [YOURS];

    await expect(fetch(plan(async () => Symbol("none")))).rejects.toThrow();
    expect(kinds()).toEqual(["claim", "release"]);
  });

  test("rejects with what load rejects with, and gives the right back", async () => {
    claims = [YOURS];
    const reason = new Error("no database");

    await expect(fetch(plan(() => Promise.reject(reason)))).rejects.toBe(reason);
    expect(calls[1]).toMatchObject({ kind: "release", target: "a:1", version: 7, restMs: 500 });
    expect(stats.snapshot()).toMatchObject({ loads: 1, loadErrors: 1 });
  });

  test("serves what is stale when the load fails, and lets the source rest", async () => {
    claims = [{ ...YOURS, ...held(4) }];

    const value = await fetch(plan(() => Promise.reject(new Error("no database"))));
    await new Promise(setImmediate);

    expect([value, errors]).toEqual([4, [new Error("no database")]]);
    expect(calls[1]).toMatchObject({ kind: "release", restMs: 500 });
  });

  test("loads by itself when the cache gives no answer, and keeps nothing", async () => {
    claims = [new CacheError("ERR_UNREACHABLE", "nobody there")];

    expect(await fetch(plan(async () => 8))).toBe(8);
    expect([kinds(), stats.snapshot().loadsAlone]).toEqual([["claim"], 1]);
  });

  test.each([
    [20, [10]],
    [30, []],
  ])(
    "fetch claims with what is left of the timeout when the read has used %i ms of 30",
    async (spentMs, left) => {
      claims = [new CacheError("ERR_TIMEOUT", "No answer")];

      expect(await fetch(plan(async () => 5, { spentMs }))).toBe(5);

      expect(timeouts).toEqual(left);
    },
  );

  test("gives the right back when the value is not kept, and drops the stale one that it could not replace", async () => {
    claims = [{ ...YOURS, ...held(4) }];
    isKept = false;

    expect(await fetch(plan(async () => 5))).toBe(4);
    await vi.waitFor(() => expect(kinds()).toEqual(["claim", "write", "write"]));
    await new Promise(setImmediate);
    const beforeItIsGone = kinds();
    deletion.resolve();
    await vi.waitFor(() => expect(kinds()).toEqual(["claim", "write", "write", "release"]));

    expect(beforeItIsGone).toEqual(["claim", "write", "write"]);
    expect(calls[2]).toMatchObject({ change: { value: undefined, condition: "version", ifVersion: 7 } });
  });

  test("loads by itself when another client takes too long", async () => {
    claims = [{ ...NONE, status: "taken" }];

    expect(await fetch(plan(async () => 8, { loadTimeoutMs: 200 }))).toBe(8);
    expect(calls.map((call) => call.kind === "claim" && call.isEarly)).toEqual([
      false,
      false,
      false,
      false,
      true,
    ]);
  });

  test.each([
    ["remembers that there is none for as long as it is told", 1_000, ["claim", "write", "release"]],
    ["keeps nothing when there is none", 0, ["claim", "release"]],
  ])("%s", async (_, emptyMs, expected) => {
    claims = [YOURS];

    expect(await fetch(plan(async () => undefined, { emptyMs }))).toBeUndefined();
    await new Promise(setImmediate);
    expect(kinds()).toEqual(expected);
  });

  test("aborts the load when the last caller that waits for it has gone", async () => {
    claims = [YOURS];
    const [one, other] = [new AbortController(), new AbortController()];
    const source = deferred<number>();
    const waiting = [one, other].map(({ signal }) =>
      fetch(
        plan(() => source.promise),
        signal,
      ),
    );
    await new Promise(setImmediate);

    one.abort(new Error("one left"));
    await expect(waiting[0]).rejects.toThrow("one left");
    const meanwhile = loads[0]?.signal.aborted;
    other.abort(new Error("both left"));
    await expect(waiting[1]).rejects.toThrow("both left");

    expect([meanwhile, loads[0]?.signal.aborted]).toEqual([false, true]);
    expect(calls[1]).toMatchObject({ kind: "release", restMs: 1 });
    source.reject(loads[0]?.signal.reason);
    await new Promise(setImmediate);
    expect(kinds()).toEqual(["claim", "release"]);
  });

  test("pauses between claims that the node refuses at once, and then loads by itself", async () => {
    claims = [{ ...NONE, status: "taken" }];
    claimMs = 0;

    const value = fetch(plan(async () => 8, { timeoutMs: 1_000 }));
    for (const ms of [10, 30, 90]) await fire(ms);

    expect([await value, kinds().length, stats.snapshot().loadsAlone]).toEqual([8, 5, 1]);
  });

  test("lets a caller that shares a hung load take over after 30 s", async () => {
    claims = [YOURS, { ...NONE, status: "taken" }];
    void fetch(plan(() => new Promise(() => {})));
    const other = fetch(plan(async () => 2));
    await fire(400);

    nowMs += 30_000;
    claims = [YOURS];
    await fire(400);

    expect(await other).toBe(2);
    expect(calls.findLast(({ kind }) => kind === "claim")).toMatchObject({ isEarly: true, waitMs: 1 });
  });

  test("lets others renew a value whose renewal has hung for 30 s", async () => {
    claims = [{ ...YOURS, ...held(4) }];
    await fetch(plan(() => new Promise(() => {})));

    await fire(30_000);

    expect(kinds()).toEqual(["claim", "release"]);
  });

  test("rejects and aborts a load that takes longer than it may", async () => {
    claims = [YOURS];

    const late = fetch(plan(() => new Promise(() => {}), { loadTimeoutMs: 200 }));

    await Promise.all([fire(200), late.catch(() => {})]);

    await expect(late).rejects.toMatchObject({ code: "ERR_TIMEOUT" });
    expect(loads[0]?.signal.aborted).toBe(true);
  });
});
