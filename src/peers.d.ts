// Minimal type declarations for the peer dependencies that the adapters import, so that contributors need not
// install those libraries. `test/system/adapters` tests the adapters against the real libraries.

declare module "express-session" {
  import type { EventEmitter } from "node:events";

  export interface SessionData {
    cookie: { expires?: Date | string | null | undefined; originalMaxAge?: number | null };
  }

  export abstract class Store extends EventEmitter {
    createSession(request: object, data: SessionData): SessionData & { readonly id: string };
  }
}

declare module "@opentelemetry/api" {
  export type Attributes = Record<string, string | number | boolean | undefined>;

  interface Span {
    setAttributes(attributes: Attributes): unknown;
    setStatus(status: { readonly code: number; readonly message: string }): unknown;
    end(): void;
  }

  interface Tracer {
    startActiveSpan<T>(
      name: string,
      options: { readonly kind: number; readonly attributes: Attributes },
      run: (span: Span) => T,
    ): T;
  }

  export interface Histogram {
    record(value: number, attributes: Attributes): void;
  }

  export interface MeterProvider {
    getMeter(name: string): { createHistogram(name: string, options: object): Histogram };
  }

  export const SpanKind: { readonly CLIENT: number };
  export const SpanStatusCode: { readonly ERROR: number };
  export const trace: { getTracer(name: string): Tracer };
  export const metrics: { getMeterProvider(): MeterProvider };
  export const context: { active(): object; bind<T>(context: object, target: T): T };
}
