// Spans and durations of a cache's calls for OpenTelemetry, by its conventions for database clients. Keys and
// values are in none of them.

import { type Attributes, context, metrics, SpanKind, SpanStatusCode, trace } from "@opentelemetry/api";
import type { Cache } from "../index.ts";

/** Calls that ask the cluster; the others only look at what the client has. */
const OPERATIONS: ReadonlySet<unknown> = new Set<keyof Cache>([
  ...(["get", "getEntry", "getMany", "getOrSet", "has", "size", "take"] as const),
  ...(["set", "setMany", "touch", "increment", "delete", "deleteMany", "clear", "invalidateTags"] as const),
  "transaction",
]);
/** Those that find a value or none. */
const LOOKUPS: ReadonlySet<unknown> = new Set<keyof Cache>(["get", "getEntry", "take"]);

/** Seconds, as the conventions have them. */
const BUCKETS = [0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5, 10];

type Call = (...args: readonly unknown[]) => Promise<unknown>;

/**
 * The same cache, which tells OpenTelemetry of each call: a span, and its duration in
 * `db.client.operation.duration`. Views of it tell too. What `getOrSet` loads is a part of its span,
 * and so is what a transaction runs.
 *
 * @example
 * ```ts
 * const cache = instrument(await connect("ringhold://10.0.0.1:7400"));
 * ```
 */
export function instrument(cache: Cache): Cache {
  const tracer = trace.getTracer("ringhold");
  const durations = metrics.getMeter("ringhold").createHistogram("db.client.operation.duration", {
    description: "Duration of calls to the cache",
    ...{ unit: "s", advice: { explicitBucketBoundaries: BUCKETS } },
  });

  const tell = (name: string, call: Call, args: readonly unknown[]): Promise<unknown> => {
    const attributes: Attributes = { "db.system.name": "ringhold", "db.operation.name": name };
    const [list] = args;
    const batch =
      name.endsWith("Many") && Array.isArray(list) ? { "db.operation.batch.size": list.length } : {};
    const options = { kind: SpanKind.CLIENT, attributes: { ...attributes, ...batch } };
    return tracer.startActiveSpan(name, options, async (span) => {
      const startedMs = performance.now();
      try {
        const result = await call(...args.map(inThisSpan));
        if (LOOKUPS.has(name)) attributes["ringhold.hit"] = result !== undefined;
        return result;
      } catch (error) {
        const type = typeOf(error);
        attributes["error.type"] = type;
        // Not the error's message: those of the cache name keys, and those of a load can contain anything.
        span.setStatus({ code: SpanStatusCode.ERROR, message: type });
        throw error;
      } finally {
        durations.record((performance.now() - startedMs) / 1000, attributes);
        span.setAttributes(attributes);
        span.end();
      }
    });
  };

  const told = (target: Cache): Cache =>
    new Proxy(target, {
      get(_, name) {
        const member: unknown = Reflect.get(target, name, target);
        if (typeof member !== "function") return member;
        const call = member.bind(target) as Call;
        if (name === "view") return (...args: Parameters<Cache["view"]>) => told(target.view(...args));
        return OPERATIONS.has(name) ? (...args: readonly unknown[]) => tell(String(name), call, args) : call;
      },
    });
  return told(cache);
}

/** A function to load with runs where an answer comes in: the span has to be brought there. */
function inThisSpan(argument: unknown): unknown {
  return typeof argument === "function" ? context.bind(context.active(), argument) : argument;
}

function typeOf(error: unknown): string {
  if (!(error instanceof Error)) return "_OTHER";
  return "code" in error ? String(error.code) : error.name;
}
