import { describe, expect, test } from "vitest";
import type { NodeEvent } from "../../../../src/core/events.ts";
import { describe as describeEvent, EventRecorder } from "../../../../src/server/observability/events.ts";
import { createLogger, type NodeLogger } from "../../../../src/server/observability/logger.ts";
import { MetricWriter } from "../../../../src/server/observability/metric-writer.ts";
import { metricsPage } from "../../../../src/server/observability/metrics.ts";
import { RequestMetrics } from "../../../../src/server/observability/request-metrics.ts";
import { aStatus, ONE_EVENT_OF_EACH_TYPE } from "../fakes.ts";

type Line = readonly [level: string, facts: object, text: string];

function recordingLogger(): { readonly logger: NodeLogger; readonly lines: Line[] } {
  const lines: Line[] = [];
  const at = (level: string) => (facts: object, text: string) => {
    lines.push([level, facts, text]);
  };
  return { logger: { error: at("error"), warn: at("warn"), info: at("info"), debug: at("debug") }, lines };
}

function counters(fold: EventRecorder): string {
  const writer = new MetricWriter();
  fold.write(writer);
  return writer.toString();
}

describe("describe", () => {
  test.each(Object.values(ONE_EVENT_OF_EACH_TYPE))(
    "gives $type a fixed text and a counter with a unit",
    (event) => {
      const { text, counter, help } = describeEvent(event);

      expect(text).toMatch(/^[a-z][^{}]*$/);
      expect(counter).toMatch(/^[a-z_]+_total$/);
      expect(help).toMatch(/^[A-Z]/);
    },
  );

  test("gives events that share a counter the same help text", () => {
    const helps = new Map<string, string>();
    for (const event of Object.values(ONE_EVENT_OF_EACH_TYPE)) {
      const { counter, help } = describeEvent(event);

      expect(helps.get(counter) ?? help).toBe(help);
      helps.set(counter, help);
    }
  });

  test("logs an error only for an outage, or when an operator must act", () => {
    const errors = Object.values(ONE_EVENT_OF_EACH_TYPE).filter(
      (event) => describeEvent(event).level === "error",
    );

    expect(errors.map(({ type }) => type)).toEqual([
      "duplicateId",
      "recoveryBlocked",
      "availability",
      "clockOff",
      "quarantined",
    ]);
  });

  test("logs per-request events at the debug level", () => {
    const perRequest = [
      "hintStored",
      "readRepaired",
      "writeReissued",
      "writeDeduplicated",
      "noQuorum",
    ] as const;

    expect(perRequest.map((type) => describeEvent(ONE_EVENT_OF_EACH_TYPE[type]).level)).toEqual(
      perRequest.map(() => "debug"),
    );
  });
});

describe("EventRecorder", () => {
  test("record logs the event's fields, counts it and notifies the listener", () => {
    const { logger, lines } = recordingLogger();
    const told: NodeEvent[] = [];
    const fold = new EventRecorder(logger, (event) => told.push(event));

    fold.record(ONE_EVENT_OF_EACH_TYPE.hintsDropped);
    fold.record(ONE_EVENT_OF_EACH_TYPE.hintsDropped);

    const facts = { target: "n2", count: 4, reason: "overflow" };
    expect(lines[0]).toEqual(["warn", facts, "hints dropped, their slots will be synced instead"]);
    expect(told).toEqual([ONE_EVENT_OF_EACH_TYPE.hintsDropped, ONE_EVENT_OF_EACH_TYPE.hintsDropped]);
    expect(counters(fold)).toContain('ringhold_hints_dropped_total{reason="overflow"} 8\n');
  });

  test("record adds extra fields to the log line", () => {
    const { logger, lines } = recordingLogger();

    new EventRecorder(logger).record(ONE_EVENT_OF_EACH_TYPE.waitingForSeeds, {
      reasons: { "a:1": "nothing listens there" },
    });

    expect(lines[0]?.[1]).toEqual({ seeds: ["a:1"], reasons: { "a:1": "nothing listens there" } });
  });

  test("logs an error and continues when a listener throws", () => {
    const { logger, lines } = recordingLogger();
    const fold = new EventRecorder(logger, () => {
      throw new Error("mine");
    });

    fold.record(ONE_EVENT_OF_EACH_TYPE.leaving);

    expect(lines.map(([level]) => level)).toEqual(["info", "error"]);
  });
});

describe("createLogger", () => {
  test("writes JSON lines with the node's name, the facts and the text", () => {
    const lines: string[] = [];

    createLogger("info", "n1", { write: (line: string) => void lines.push(line) }).info(
      { slots: 3 },
      "settled",
    );

    expect(JSON.parse(lines[0]!)).toMatchObject({ node: "n1", slots: 3, msg: "settled" });
  });

  test("writes nothing when silent", () => {
    const lines: string[] = [];

    createLogger("silent", "n1", { write: (line: string) => void lines.push(line) }).error({}, "x");

    expect(lines).toEqual([]);
  });
});

describe("metricsPage", () => {
  const shell = {
    clients: 2,
    peerLinks: 3,
    messagesDroppedTotal: 4,
    refusalsTotal: new Map([["ERR_UNAUTHORIZED", 5]]),
    connectionUsage: { total: 0.1, address: 0.2 },
    deniedTotal: 6,
    loopLateMsMax: 12,
  };

  test("writes one header per metric, directly before its numeric samples", () => {
    const events = new EventRecorder(recordingLogger().logger);
    for (const event of Object.values(ONE_EVENT_OF_EACH_TYPE)) events.record(event);
    const requests = new RequestMetrics();
    requests.observe("get", "ERR_TIMEOUT", 3);

    const lines = metricsPage({ events, requests }, aStatus(), shell).trimEnd().split("\n");

    const heads = lines.filter((line) => line.startsWith("# TYPE")).map((line) => line.split(" ")[2]!);
    expect(new Set(heads).size).toBe(heads.length);
    let current = "";
    for (const line of lines) {
      if (line.startsWith("#")) {
        current = line.split(" ")[2]!;
        continue;
      }
      expect(line).toMatch(/^[a-z_]+(\{[a-z_]+="[^"]*"(,[a-z_]+="[^"]*")*\})? (\+Inf|-?[\d.e+-]+)$/);
      expect(line.startsWith(current)).toBe(true);
    }
  });

  test("has every series before its first event or error, with the value 0", () => {
    const parts = { events: new EventRecorder(recordingLogger().logger), requests: new RequestMetrics() };
    const seriesOf = (page: string) => page.match(/^[a-z]\S+/gm);
    const before = metricsPage(parts, aStatus(), shell);
    expect(counters(parts.events)).not.toMatch(/^\w\S+ [^0]/m);

    for (const event of Object.values(ONE_EVENT_OF_EACH_TYPE)) {
      const flipped = Object.entries(event).map(([name, value]) => [
        name,
        typeof value === "boolean" ? !value : value,
      ]);
      for (const each of [event, Object.fromEntries(flipped)]) parts.events.record(each);
    }
    parts.requests.observe("write", "ERR_FULL", 1);

    expect(seriesOf(metricsPage(parts, aStatus(), shell))).toEqual(seriesOf(before));
  });

  test("omits an error that a kind of request cannot have, unless it was counted", () => {
    const parts = { events: new EventRecorder(recordingLogger().logger), requests: new RequestMetrics() };
    expect(metricsPage(parts, aStatus(), shell)).not.toMatch(/ERR_INVALID_OPTION|"get",outcome="ERR_FULL"/);

    parts.requests.observe("get", "ERR_FULL", 1);

    expect(metricsPage(parts, aStatus(), shell)).toContain('{kind="get",outcome="ERR_FULL"} 1');
  });

  test("includes status, connection and process metrics", () => {
    const events = new EventRecorder(recordingLogger().logger);
    const page = metricsPage({ events, requests: new RequestMetrics() }, aStatus({ isSafe: false }), shell);

    for (const line of [
      "ringhold_ready 1",
      "ringhold_safe 0",
      "ringhold_store_entries 3",
      "ringhold_clients 2",
      'ringhold_connections_refused_total{code="ERR_UNAUTHORIZED"} 5',
      "ringhold_event_loop_late_seconds_max 0.012",
      "ringhold_uptime_seconds 1.5",
    ]) {
      expect(page).toContain(`\n${line}\n`);
    }
    expect(page).toMatch(/\nprocess_resident_memory_bytes \d+\n/);
  });
});

describe("RequestMetrics", () => {
  test("counts by kind and outcome and adds up its buckets", () => {
    const requests = new RequestMetrics();
    for (const ms of [0.05, 0.1, 3, 60_000]) requests.observe("get", "ok", ms);
    requests.observe("write", "ERR_NO_QUORUM", 200);

    const writer = new MetricWriter();
    requests.write(writer);
    const page = writer.toString();

    for (const line of [
      'ringhold_requests_total{kind="get",outcome="ok"} 4',
      'ringhold_requests_total{kind="write",outcome="ERR_NO_QUORUM"} 1',
      'ringhold_request_seconds_bucket{kind="get",le="0.0001"} 2',
      'ringhold_request_seconds_bucket{kind="get",le="0.005"} 3',
      'ringhold_request_seconds_bucket{kind="get",le="5"} 3',
      'ringhold_request_seconds_bucket{kind="get",le="+Inf"} 4',
      'ringhold_request_seconds_count{kind="get"} 4',
    ]) {
      expect(page).toContain(`${line}\n`);
    }
  });
});

describe("MetricWriter", () => {
  test("escapes special characters in labels and help texts", () => {
    const writer = new MetricWriter();

    writer.metric("m", "gauge", "a\\b\nc");
    writer.sample("m", { l: 'a"b\\c\nd' }, Number.POSITIVE_INFINITY);

    expect(writer.toString()).toBe('# HELP m a\\\\b\\nc\n# TYPE m gauge\nm{l="a\\"b\\\\c\\nd"} +Inf\n');
  });
});
