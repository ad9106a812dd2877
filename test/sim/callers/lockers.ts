// Callers that acquire, hold and release distributed locks. A holder writes to external storage, which
// rejects fencing tokens below the highest it has seen. Their processes pause for longer than a lease, crash
// while holding a lock, and have wrong clocks. Invariants:
// 1. Each holder's token is higher than the previous holder's.
// 2. When a caller acquires a lock, no earlier holder still considers it held. Paused processes are exempt.
// 3. So the storage never rejects the current holder.
//
// A machine that was suspended while its grant was in flight may receive it after later holders. Its token is
// lower than theirs, and the storage rejects it.

import { LockMachine, type LockRequest } from "../../../src/client/features/locks/lock-machine.ts";
import type { Now } from "../../../src/core/state-machine.ts";
import { Violation } from "../checkers/violation.ts";
import type { Settled } from "../world/client-adapter.ts";
import type { ClientProcess } from "../world/client-process.ts";
import type { World } from "../world/world.ts";
import { Callers } from "./callers.ts";

const NAMES = 2;
const CALLERS = 6;
const LEASE_MS_MIN = 300;
const LEASE_MS_MAX = 2_000;
const PAUSE_MS_MAX = 300;
/** The longest delay of a write to the external storage. */
const STORAGE_MS_MAX = 400;
/** The longest interval between two faults (a pause or a clock jump) on a client. */
const TROUBLE_MS_MAX = 5_000;
const CLOCK_MS_MAX = 20_000;

/** The state of the resource that one lock protects. */
interface Protected {
  readonly key: string;
  /** The fencing token of the latest holder. */
  token: number;
  /** The highest fencing token that the storage has seen. */
  seen: number;
  readonly holders: Set<Locker>;
}

/** One attempt to acquire and hold a lock. */
interface Locker {
  readonly client: ClientProcess;
  readonly machine: LockMachine;
  readonly what: Protected;
  readonly leaseMs: number;
  /**
   * The machine's total suspended time when it took the lock. A later suspension makes its clock unreliable.
   */
  sleptMs: number;
  /** Whether the holder has crashed without releasing the lock. */
  isDead: boolean;
}

export class Lockers extends Callers {
  readonly #protected: readonly Protected[];
  /** The clock by which lock holders measure their leases. */
  readonly #clock: (now: Now) => number;
  readonly #leaseMsMax: number;
  readonly #leaseMsMin: number;
  #calls = 0;
  #isOver = false;

  constructor(
    world: World,
    clock: (now: Now) => number,
    leaseMsMax = LEASE_MS_MAX,
    leaseMsMin = LEASE_MS_MIN,
  ) {
    super(world, "locker", "locks", 3);
    this.#clock = clock;
    this.#leaseMsMax = leaseMsMax;
    this.#leaseMsMin = leaseMsMin;
    this.#protected = Array.from({ length: NAMES }, (_, index) => {
      return { key: `lock:x${index}`, token: 0, seen: 0, holders: new Set<Locker>() };
    });
    for (let each = 0; each < CALLERS; each++)
      this.later(PAUSE_MS_MAX, () => this.#want(this.clients[each % this.clients.length]!));
    for (const client of this.clients) this.#trouble(client);
  }

  /** Stops the callers. Held locks are not released, and expire with their leases. */
  override stop(): void {
    super.stop();
    this.#isOver = true;
  }

  #want(client: ClientProcess): void {
    const leaseMs = this.#leaseMsMin + this.chance.below(Math.max(1, this.#leaseMsMax - this.#leaseMsMin));
    const waitMs = this.chance.pick([0, 1_000, Number.POSITIVE_INFINITY])!;
    const wallMs = () => client.loop.now.wallMs;
    const terms = {
      id: `${client.host} ${++this.#calls}`,
      leaseMs,
      waitMs,
      as: "",
      wallMs,
      arrivedAt: wallMs(),
    };
    const machine = new LockMachine(terms, () => this.chance.float(), this.#clock(client.loop.now));
    const what = this.chance.pick(this.#protected)!;
    const locker: Locker = { client, machine, what, leaseMs, sleptMs: 0, isDead: false };
    this.#step(locker, (nowMs) => machine.start(nowMs));
  }

  /** Steps the lock's state machine now or, if the client is paused, when it resumes. */
  #step(locker: Locker, take: (nowMs: number) => LockRequest | undefined): void {
    const { client, machine } = locker;
    client.loop.accept(() => {
      if (this.#isOver || locker.isDead) return;
      const before = machine.phase;
      const request = take(this.#clock(client.loop.now));
      if (request !== undefined) this.#carryOut(locker, request);
      const waitMs = machine.deadline() - this.#clock(client.loop.now);
      // Timers are never cancelled: an outdated one only causes a harmless tick.
      if (waitMs < Number.POSITIVE_INFINITY)
        this.world.queue.after(Math.max(0.01, waitMs), () =>
          this.#step(locker, (nowMs) => machine.tick(nowMs)),
        );
      if (machine.phase !== before) this.#changed(locker);
    });
  }

  #carryOut(locker: Locker, request: LockRequest): void {
    const { client, machine, what } = locker;
    if (machine.phase === "asking" && request.kind === "write") locker.sleptMs = client.sleptMs;
    this.call(client, { f: "lock", key: what.key, request }, (result) => {
      this.#step(locker, (nowMs) => machine.answered(request, answerIn(result), nowMs));
    });
  }

  #changed(locker: Locker): void {
    const { client, machine, what } = locker;
    if (machine.phase === "held") {
      this.#got(locker);
    } else if (machine.phase === "lost") {
      this.count("locks lost");
      this.#step(locker, () => machine.leave());
    } else if (machine.phase === "over") {
      what.holders.delete(locker);
      this.later(PAUSE_MS_MAX, () => this.#want(client));
    }
  }

  #got(locker: Locker): void {
    const { client, machine, what } = locker;
    const { token } = machine;
    this.count("locks taken");
    if (client.sleptMs === locker.sleptMs || token >= what.token) this.#checkNewHolder(locker);
    what.token = Math.max(what.token, token);
    what.holders.add(locker);
    this.#work(locker);
    // Some callers hold the lock for several lease periods, and some crash while holding it.
    const holdMs = this.chance.float() ** 3 * 3 * locker.leaseMs;
    const isDying = this.chance.chance(0.1);
    this.world.queue.after(holdMs, () => {
      if (isDying) this.#die(locker);
      else this.#step(locker, () => machine.leave());
    });
  }

  #checkNewHolder({ client, machine: { token }, what }: Locker): void {
    if (token <= what.token) {
      const text = `${client.host} got ${what.key} with token ${token} after somebody had ${what.token}`;
      throw new Violation("tokens of a lock rise", text, this.world.queue.count);
    }
    for (const other of what.holders) {
      if (!this.#isSure(other)) continue;
      const text = `${client.host} got ${what.key} with token ${token} while ${other.client.host} has it with ${other.machine.token}`;
      throw new Violation("a lock has one holder", text, this.world.queue.count);
    }
  }

  #die(locker: Locker): void {
    if (locker.machine.phase !== "held") return;
    locker.isDead = true;
    locker.what.holders.delete(locker);
    this.later(PAUSE_MS_MAX, () => this.#want(locker.client));
  }

  /** Whether the caller believes that it holds the lock, and is neither paused nor misled by a suspension. */
  #isSure({ client, machine, sleptMs }: Locker): boolean {
    return client.isResponsive && client.sleptMs === sleptMs && machine.isHeld(this.#clock(client.loop.now));
  }

  /** Writes to the storage now and then. */
  #work(locker: Locker): void {
    const { machine, what } = locker;
    if (!this.#isSure(locker)) return;
    const { token } = machine;
    this.world.queue.after(this.chance.below(STORAGE_MS_MAX), () => {
      if (token >= what.seen) {
        what.seen = token;
      } else if (this.#isSure(locker)) {
        const text = `${what.key}: token ${token} is refused after ${what.seen}`;
        throw new Violation("storage takes what the holder writes", text, this.world.queue.count);
      } else {
        this.count("late writes refused");
      }
    });
    this.later(STORAGE_MS_MAX, () => this.#work(locker));
  }

  /** Repeatedly pauses the client or makes its wall clock jump, at random intervals. */
  #trouble(client: ClientProcess): void {
    this.later(TROUBLE_MS_MAX, () => {
      if (this.chance.chance(0.5)) {
        client.loop.clock.jump((this.chance.float() - 0.5) * 2 * CLOCK_MS_MAX);
      } else {
        client.pause();
        this.world.queue.after(this.chance.float() ** 2 * 2 * LEASE_MS_MAX, () => client.resume());
      }
      this.#trouble(client);
    });
  }
}

function answerIn(result: Settled) {
  if (result.ok && result.lock !== undefined) return result.lock;
  return { kind: "failed", error: result, isPassing: true } as const;
}
