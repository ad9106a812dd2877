import { describe, expect, test } from "vitest";
import {
  type LockAnswer,
  LockMachine,
  type LockParameters,
  type LockRequest,
} from "../../../../../src/client/features/locks/lock-machine.ts";
import type { LockState } from "../../../../../src/client/features/locks/lock-state.ts";

const LEASE_MS = 1_000;

/** A fake cluster with one lock entry. It has no queue of waiters, so callers poll the entry. */
class Cluster {
  nowMs = 0;
  state: LockState | undefined;
  version = 0;
  readonly machines: LockMachine[] = [];

  terms(id: string, terms: Partial<LockParameters>): LockParameters {
    const wallMs = () => this.nowMs;
    return {
      id,
      leaseMs: LEASE_MS,
      waitMs: Number.POSITIVE_INFINITY,
      as: "",
      wallMs,
      arrivedAt: this.nowMs,
      ...terms,
    };
  }

  want(id: string, terms: Partial<LockParameters> = {}): LockMachine {
    const machine = new LockMachine(this.terms(id, terms), () => 0.5, this.nowMs);
    this.machines.push(machine);
    this.run(machine, machine.start(this.nowMs));
    return machine;
  }

  run(machine: LockMachine, first: LockRequest | undefined): void {
    for (let request = first; request !== undefined; )
      request = machine.answered(request, this.answer(request), this.nowMs);
  }

  answer(request: LockRequest): LockAnswer {
    if (request.kind === "queue")
      return { kind: "queued", status: this.state === undefined ? "free" : "none" };
    if (request.kind === "read") {
      const { state, version } = this;
      return { kind: "read", held: state === undefined ? undefined : { state, version } };
    }
    const isStored = request.version === (this.state === undefined ? 0 : this.version);
    if (isStored) {
      this.state = request.state;
      this.version++;
    }
    return { kind: "written", isStored, version: 0 };
  }

  killAll(): void {
    this.machines.length = 0;
  }

  /** Advances time by `ms` for all lock clients except `sleeping`. */
  pass(ms: number, sleeping?: LockMachine): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs; this.nowMs += 5)
      for (const machine of this.machines)
        if (machine !== sleeping && machine.deadline() <= this.nowMs)
          this.run(machine, machine.tick(this.nowMs));
  }
}

describe("LockMachine", () => {
  test("has a free lock after one write, and keeps it", () => {
    const cluster = new Cluster();

    const machine = cluster.want("a");
    cluster.pass(5 * LEASE_MS);

    expect(machine.isHeld(cluster.nowMs)).toBe(true);
    expect(machine.token).toBe(1);
  });

  test("gives it to one waiter after the other, with tokens that rise", () => {
    const cluster = new Cluster();
    const all = ["a", "b", "c"].map((id) => cluster.want(id));
    const tokens: number[] = [];

    for (const _ of all) {
      cluster.pass(LEASE_MS);
      const holders = all.filter((each) => each.isHeld(cluster.nowMs));
      expect(holders).toHaveLength(1);
      tokens.push(holders[0]!.token);
      cluster.run(holders[0]!, holders[0]!.leave());
    }

    expect(tokens).toEqual(tokens.toSorted((a, b) => a - b));
    expect(cluster.state).toBeUndefined();
  });

  test("has lost it by its own clock before anybody else has it", () => {
    const cluster = new Cluster();
    const stopped = cluster.want("a");
    const next = cluster.want("b");

    while (next.phase !== "held") {
      expect(cluster.nowMs).toBeLessThan(3 * LEASE_MS);
      cluster.pass(5, stopped);
    }

    expect(stopped.isHeld(cluster.nowMs)).toBe(false);
    expect(next.token).toBeGreaterThan(stopped.token);
  });

  test.each([0, LEASE_MS / 2])("of a holder that died goes to one of those who wait only %d ms", (waitMs) => {
    const cluster = new Cluster();
    cluster.want("dead");
    cluster.killAll();

    for (let caller = 0; caller < 10; caller++) {
      cluster.want(`hasty ${caller}`, { waitMs });
      cluster.pass(LEASE_MS / 3);
    }

    expect(cluster.machines.filter((each) => each.isHeld(cluster.nowMs))).toHaveLength(1);
  });

  test("watches an abandoned lock for a lease, and does not wait for those who died waiting", () => {
    const cluster = new Cluster();
    cluster.want("a");
    cluster.state = { ...cluster.state!, waiting: ["b", "c"] };
    cluster.killAll();
    cluster.pass(10 * LEASE_MS);

    const next = cluster.want("next", { waitMs: 0 });
    cluster.pass(LEASE_MS);
    expect(next.phase).toBe("asking");
    cluster.pass(LEASE_MS / 4);

    expect(next.phase).toBe("held");
    expect(cluster.state?.waiting).toEqual([]);
  });

  test.each([60_000, -60_000])("gives up with the holder's next beat when the time is %d ms off", (offMs) => {
    const cluster = new Cluster();
    const holder = cluster.want("a");

    const misled = cluster.want("b", { waitMs: 0, wallMs: () => cluster.nowMs + offMs });
    cluster.pass(0.6 * LEASE_MS);

    expect(misled.phase).toBe("over");
    expect(holder.isHeld(cluster.nowMs)).toBe(true);
  });

  test("does not take for its own what it hears of after the lease", () => {
    const cluster = new Cluster();
    const machine = new LockMachine(cluster.terms("a", { waitMs: 0 }), () => 0, 0);
    const request = machine.start(0)!;
    const answer = cluster.answer(request);

    cluster.nowMs = LEASE_MS;
    const next = machine.answered(request, answer, cluster.nowMs)!;
    cluster.run(machine, next);

    expect(machine.token).toBeGreaterThan(1);
  });

  test("is left alone for a whole lease when it took the lock anew, for the first answer came late", () => {
    const cluster = new Cluster();
    const late = new LockMachine(cluster.terms("late", { waitMs: 5_000 }), () => 0, 0);
    const request = late.answered(late.start(0)!, { kind: "queued", status: "free" }, 0)!;
    const answer = cluster.answer(request);
    const other = cluster.want("other");

    cluster.pass(LEASE_MS);
    cluster.run(late, late.answered(request, answer, cluster.nowMs));
    expect(late.isHeld(cluster.nowMs)).toBe(true);
    cluster.pass(LEASE_MS / 2);

    expect(late.isHeld(cluster.nowMs)).toBe(true);
    expect(other.phase).toBe("asking");
  });

  test("retries a failed request while it may wait, and otherwise ends with that failure", () => {
    const cluster = new Cluster();
    const failure = { kind: "failed", error: new Error("away"), isPassing: true } as const;
    const fail = (waitMs: number) => {
      const machine = new LockMachine(cluster.terms("a", { waitMs }), () => 0, 0);
      return { machine, next: machine.answered(machine.start(0)!, failure, 1) };
    };

    const patient = fail(5_000);
    const hasty = fail(0);
    cluster.run(hasty.machine, hasty.next);

    expect(patient.machine.phase).toBe("asking");
    expect(patient.next).toBeUndefined();
    expect(hasty.machine.phase).toBe("over");
    expect(hasty.machine.error).toBe(failure.error);
  });

  test("leaves only once what it has asked for is decided", () => {
    const cluster = new Cluster();
    const machine = new LockMachine(cluster.terms("a", { waitMs: 0 }), () => 0, 0);
    const request = machine.start(0)!;

    expect(machine.leave()).toBeUndefined();
    cluster.run(machine, machine.answered(request, cluster.answer(request), 1));

    expect(machine.phase).toBe("over");
    expect(cluster.state).toBeUndefined();
  });
});

test("a call does not hold a lock that a new cluster grants to a write which was sent to the former one", () => {
  const cluster = new Cluster();
  const machine = new LockMachine(cluster.terms("a", { waitMs: 0 }), () => 0.5, 0);
  const take = machine.start(0);

  cluster.nowMs = 10;
  machine.clusterChanged(10, 10);
  cluster.run(machine, take);

  expect([machine.phase, machine.token, cluster.state]).toEqual(["over", 0, undefined]);
});
