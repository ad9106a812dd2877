// The IPC messages between the simulated container platform and an application process (application.ts).

import type { Applied, NodeOptions } from "../../src/index.ts";

/** The DNS name of all running instances, like a headless service in Kubernetes. */
export const SERVICE_NAME = "cache.test";

/** What the application is started with. */
export interface Launch {
  readonly options: NodeOptions;
  /** A JSON file with the IP addresses of {@link SERVICE_NAME}. */
  readonly hostsFile: string;
}

/** A call for the application to make. The bulk calls `fill` and `audit` get a long timeout. */
export type Call =
  | { readonly kind: "get" | "delete"; readonly key: string }
  | { readonly kind: "set"; readonly key: string; readonly value: string }
  | { readonly kind: "fill"; readonly entries: readonly (readonly [string, string])[] }
  | { readonly kind: "audit"; readonly keys: readonly string[] }
  | { readonly kind: "status" };

/** A call's result. `refused` means that the application was shutting down and did not make the call. */
export type Outcome =
  | { readonly kind: "done"; readonly value: unknown }
  | { readonly kind: "failed"; readonly error: string; readonly applied: Applied }
  | { readonly kind: "refused" };

export type Application = {
  start(launch: Launch): Promise<Outcome>;
  call(call: Call): Promise<Outcome>;
};
