import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import type { Effect, Input, Now } from "../../../src/core/state-machine.ts";
import { Driver, type DriverPorts } from "../../../src/server/state-machine-driver.ts";
import { ScriptedCore } from "./fakes.ts";

vi.mock("../../../src/io/time/real-timers.ts", () => import("../../support/global-timers.ts"));

const PING: Input = { kind: "client", client: 1, request: { kind: "ping", sentMs: 1 } };
const REFUTED: Effect = { kind: "event", event: { type: "refuted", incarnation: 1 } };

/** Sets up a driver on fake time. `jump` advances the clock without running timers, like a blocked loop. */
function setUp() {
  const core = new ScriptedCore();
  let skippedMs = 0;
  const log: string[] = [];
  const fatal: [unknown, string][] = [];
  const ports: DriverPorts = {
    now: (): Now => ({ monoMs: performance.now() + skippedMs, wallMs: 1e12 }),
    send: ({ to }) => log.push(`send ${to}`),
    redial: (member, path) => log.push(`redial ${member} ${path}`),
    unlink: () => log.push("unlink"),
    look: (at) => log.push(`look ${at.join()}`),
    reply: (client, { kind }) => log.push(`reply ${client} ${kind}`),
    publish: ({ update }) => log.push(`publish ${update.kind}`),
    onEvent: ({ type }) => log.push(`event ${type}`),
    onReleased: () => log.push("released"),
    onBeat: () => {},
    onFatal: (error, kind) => fatal.push([error, kind]),
  };
  const driver = new Driver(core, ports);
  return {
    core,
    driver,
    ports,
    log,
    fatal,
    jump: (ms: number) => {
      skippedMs += ms;
    },
  };
}

/** The callbacks that are scheduled for the end of the event loop's poll phase. */
const immediates: (() => void)[] = [];

/** Simulates one poll phase: delivers the socket input, and then runs the `setImmediate` callbacks. */
function pollPhase(input: () => void = () => {}): void {
  input();
  for (const immediate of immediates.splice(0)) immediate();
}

beforeEach(() => {
  vi.useFakeTimers({
    toFake: ["setTimeout", "clearTimeout", "setInterval", "clearInterval", "performance"],
  });
  vi.stubGlobal("setImmediate", (immediate: () => void) => immediates.push(immediate));
});
afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllGlobals();
  immediates.length = 0;
});

describe("Driver", () => {
  test("carries out the effects of a step in order", () => {
    const { core, driver, log } = setUp();
    core.respond = () => [
      {
        kind: "send",
        to: "n2",
        path: "peer",
        address: "a:1",
        message: { kind: "ping", sentMs: 1 },
      } as Effect,
      { kind: "reply", client: 4, message: { kind: "commanded", id: 1 } },
      { kind: "redial", member: "n3", path: "gossip" } as Effect,
      REFUTED,
      { kind: "unlink" },
      { kind: "released" },
    ];

    driver.feed(PING);

    expect(log).toEqual([
      "send n2",
      "reply 4 commanded",
      "redial n3 gossip",
      "event refuted",
      "unlink",
      "released",
    ]);
  });

  test("queues an input caused by an effect until the step's other effects have run", () => {
    const { core, driver, ports, log } = setUp();
    ports.onReleased = () => {
      log.push("released");
      driver.feed({ kind: "leave" });
    };
    core.respond = ({ kind }) => (kind === "client" ? [{ kind: "released" }, REFUTED] : []);

    driver.feed(PING);

    expect(log).toEqual(["released", "event refuted"]);
    expect(core.kinds).toEqual(["client", "leave"]);
  });

  test("ticks at the deadline and at the next one after it", () => {
    const { core, driver } = setUp();
    core.nextDeadlineMs = 30;
    core.respond = (input, now) => {
      if (input.kind === "tick" && now.monoMs >= core.nextDeadlineMs) core.nextDeadlineMs += 40;
      return [];
    };

    driver.start();
    vi.advanceTimersByTime(29);
    expect(core.kinds).toEqual([]);
    vi.advanceTimersByTime(1);
    expect(core.kinds).toEqual(["tick"]);
    vi.advanceTimersByTime(40);

    expect(core.kinds).toEqual(["tick", "tick"]);
    driver.stop();
  });

  test("ticks earlier when an input brings the deadline forward", () => {
    const { core, driver } = setUp();
    core.nextDeadlineMs = 1_000;
    driver.start();
    core.respond = ({ kind }) => {
      core.nextDeadlineMs = kind === "client" ? 20 : Number.POSITIVE_INFINITY;
      return [];
    };

    driver.feed(PING);
    vi.advanceTimersByTime(20);

    expect(core.kinds).toEqual(["client", "tick"]);
    driver.stop();
  });

  test("tells the core of a stall before the request that waited in a socket", () => {
    const { core, driver, jump } = setUp();
    core.nextDeadlineMs = 50;
    driver.start();

    jump(5_000);
    driver.feed(PING);

    expect(core.inputs).toEqual([{ kind: "stall", ms: 4_950 }, PING]);
    driver.stop();
  });

  test("reports a stall once when both a request and the timer detect it", () => {
    const { core, driver, jump } = setUp();
    driver.start();

    jump(5_000);
    driver.feed(PING);
    vi.advanceTimersByTime(100);

    expect(core.kinds.filter((kind) => kind === "stall")).toHaveLength(1);
    driver.stop();
  });

  test("handles waiting input before the overdue tick when its timer detects a stall", () => {
    const { core, driver, jump } = setUp();
    core.nextDeadlineMs = 95;
    driver.start();

    // The event loop is blocked from 90 to 490 ms. Afterwards, a deadline is overdue and a frame is waiting.
    vi.advanceTimersByTime(90);
    jump(400);
    vi.advanceTimersByTime(10);
    pollPhase(() => driver.feed(PING));
    expect(core.kinds).toEqual(["stall", "client"]);
    pollPhase();

    expect(core.kinds).toEqual(["stall", "client", "tick"]);
    driver.stop();
  });

  test("holds the overdue tick back when its timer is the first to run after a stall", () => {
    const { core, driver, jump } = setUp();
    core.nextDeadlineMs = 10;
    driver.start();

    jump(1_000);
    vi.advanceTimersByTime(10);
    expect(core.inputs).toEqual([{ kind: "stall", ms: 1_000 }]);
    pollPhase(() => driver.feed(PING));
    vi.advanceTimersByTime(5);
    pollPhase();

    expect(core.kinds).toEqual(["stall", "client", "tick"]);
    driver.stop();
  });

  test("holds ticks back for a whole poll phase when a stall is noticed in the middle of one", () => {
    const { core, driver, jump } = setUp();
    core.nextDeadlineMs = 10;
    driver.start();

    jump(1_000);
    pollPhase(() => driver.feed(PING));
    vi.advanceTimersByTime(10);
    pollPhase(() => driver.feed({ kind: "clientClosed", client: 1 }));

    expect(core.kinds).toEqual(["stall", "client", "clientClosed", "tick"]);
    driver.stop();
  });

  test("delays ticks again after a second stall", () => {
    const { core, driver, jump } = setUp();
    core.nextDeadlineMs = 10;
    driver.start();

    jump(1_000);
    driver.feed(PING);
    pollPhase();
    jump(1_000);
    pollPhase();

    expect(core.kinds).toEqual(["stall", "client", "stall"]);
    pollPhase();
    pollPhase();
    expect(core.kinds).toEqual(["stall", "client", "stall", "tick"]);
    driver.stop();
  });

  test("ticks after two turns although each of them stalls briefly", () => {
    const { core, driver, jump } = setUp();
    core.nextDeadlineMs = 10;
    driver.start();

    for (let turn = 0; turn < 2; turn++) {
      jump(150);
      pollPhase(() => driver.feed(PING));
    }

    expect(core.kinds).toEqual(["stall", "client", "stall", "client", "tick"]);
    driver.stop();
  });

  test("reports the failing input and stops stepping a core that has thrown", () => {
    const { core, driver, fatal, log } = setUp();
    const bug = new Error("bug");
    core.nextDeadlineMs = 10;
    core.respond = () => {
      throw bug;
    };
    driver.start();

    driver.feed(PING);
    driver.feed({ kind: "leave" });
    vi.advanceTimersByTime(1_000);

    expect(fatal).toEqual([[bug, "client"]]);
    expect(core.kinds).toEqual(["client"]);
    expect(log).toEqual([]);
  });

  test("reports a fatal error and stops when the core throws on a stall", () => {
    const { core, driver, fatal, jump } = setUp();
    core.respond = ({ kind }) => {
      if (kind === "stall") throw new Error("bug");
      return [];
    };
    driver.start();

    jump(1_000);
    driver.feed(PING);

    expect(fatal.map(([, kind]) => kind)).toEqual(["stall"]);
    expect(core.kinds).toEqual(["stall"]);
  });

  test("reports a fatal error when effects and inputs form an endless loop", () => {
    const { core, driver, ports, fatal } = setUp();
    ports.onEvent = () => {
      driver.feed(PING);
      driver.feed(PING);
    };
    core.respond = () => [REFUTED];

    driver.feed(PING);

    expect(fatal).toHaveLength(1);
  });

  test("does nothing after a stop", () => {
    const { core, driver } = setUp();
    core.nextDeadlineMs = 10;
    driver.start();

    driver.stop();
    driver.feed(PING);
    vi.advanceTimersByTime(1_000);

    expect(core.inputs).toEqual([]);
  });

  test("reports the event loop's lag on each beat", () => {
    const { driver, ports, jump } = setUp();
    const lateness: number[] = [];
    ports.onBeat = (lateMs) => lateness.push(Math.round(lateMs));
    driver.start();

    vi.advanceTimersByTime(400);
    jump(70);
    vi.advanceTimersByTime(400);

    expect(lateness).toEqual([0, 70]);
    driver.stop();
  });
});
