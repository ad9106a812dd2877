// OpenTelemetry spans and duration metrics for cache calls, following the semantic conventions for database
// clients. Keys and values are never recorded.

import {
  type Attributes,
  context,
  type Histogram,
  type MeterProvider,
  metrics,
  SpanKind,
  SpanStatusCode,
  trace,
} from "@opentelemetry/api";
import {
  LOADING_CALLS,
  LOOKUPS,
  reportingHit,
  TRACED_CALLS,
  TRACED_COLLECTION_CALLS,
} from "../base/traced-calls.ts";
import type { Cache } from "../index.ts";

const COLLECTIONS: ReadonlyMap<unknown, readonly string[]> = new Map(Object.entries(TRACED_COLLECTION_CALLS));

/** Histogram buckets in seconds, from the semantic conventions. */
const BUCKETS = [0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5, 10];

const HISTOGRAMS = new WeakMap<MeterProvider, Histogram>();

type Call = (...args: readonly unknown[]) => Promise<unknown>;

/**
 * Wraps a cache so that each call produces a span and a sample in `db.client.operation.duration`. Its views,
 * namespaces and collections are instrumented too. A loader or a transaction body runs inside the span.
 *
 * @example
 * ```ts
 * const cache = instrument(await connect("ringhold://10.0.0.1:7400"));
 * ```
 */
export function instrument(cache: Cache): Cache {
  const traceCall = (name: string, call: Call, args: readonly unknown[]): Promise<unknown> => {
    const attributes: Attributes = { "db.system.name": "ringhold", "db.operation.name": name };
    const [list] = args;
    const batch =
      name.endsWith("Many") && Array.isArray(list) ? { "db.operation.batch.size": list.length } : {};
    const options = { kind: SpanKind.CLIENT, attributes: { ...attributes, ...batch } };
    // The SDK may start after `instrument`, so each call asks for the current providers.
    return trace.getTracer("ringhold").startActiveSpan(name, options, async (span) => {
      const startedMs = performance.now();
      try {
        const bound = args.map(inThisSpan);
        if (LOADING_CALLS.includes(name)) {
          attributes["ringhold.hit"] = false;
          bound[1] = reportingHit(bound[1], () => {
            attributes["ringhold.hit"] = true;
          });
        }
        const result = await call(...bound);
        if (LOOKUPS.includes(name)) attributes["ringhold.hit"] = result !== undefined;
        return result;
      } catch (error) {
        const type = typeOf(error);
        attributes["error.type"] = type;
        // Omit the error's message: a loader's error can contain anything.
        span.setStatus({ code: SpanStatusCode.ERROR, message: type });
        throw error;
      } finally {
        histogramOf(metrics.getMeterProvider()).record((performance.now() - startedMs) / 1000, attributes);
        span.setAttributes(attributes);
        span.end();
      }
    });
  };

  const wrap = <T extends object>(target: T, methods: readonly unknown[], prefix = ""): T =>
    new Proxy(target, {
      get(_, name) {
        const member: unknown = Reflect.get(target, name, target);
        if (typeof member !== "function") return member;
        const call = member.bind(target) as (...args: readonly unknown[]) => object;
        if (name === "view" || name === "namespace")
          return (...args: readonly unknown[]) => wrap(call(...args), methods);
        const ofCollection = COLLECTIONS.get(name);
        if (ofCollection !== undefined)
          return (...args: readonly unknown[]) => wrap(call(...args), ofCollection, `${String(name)}.`);
        if (!methods.includes(name)) return call;
        return (...args: readonly unknown[]) => traceCall(prefix + String(name), call as Call, args);
      },
    });
  return wrap(cache, TRACED_CALLS);
}

function histogramOf(provider: MeterProvider): Histogram {
  const histogram =
    HISTOGRAMS.get(provider) ??
    provider.getMeter("ringhold").createHistogram("db.client.operation.duration", {
      description: "Duration of calls to the cache",
      ...{ unit: "s", advice: { explicitBucketBoundaries: BUCKETS } },
    });
  HISTOGRAMS.set(provider, histogram);
  return histogram;
}

/** Binds a callback to the active span. A callback run from a socket event would otherwise lack the span. */
function inThisSpan(argument: unknown): unknown {
  return typeof argument === "function" ? context.bind(context.active(), argument) : argument;
}

function typeOf(error: unknown): string {
  if (!(error instanceof Error)) return "_OTHER";
  return "code" in error ? String(error.code) : error.name;
}
