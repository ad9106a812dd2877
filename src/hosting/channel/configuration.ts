// A process's configuration: what it wants of its node, in a form that a host can compare without secrets.

import { createHash } from "node:crypto";
import { BUILD } from "../../server/observability/build-version.ts";
import type { NodeOptions } from "../../server/options.ts";
import type { Configuration } from "../machine/replacement-rules.ts";

/** Root names no user, so that a job under `sudo` counts as a script and gives way to the application. */
export function configurationOf({ readyTimeout: _, ...options }: NodeOptions): Configuration {
  const settings = { ...options, version: BUILD, user: process.getuid?.() || undefined };
  const given = Object.entries(settings).filter(([, value]) => value !== undefined);
  const digest = (value: unknown): string => createHash("sha256").update(JSON.stringify(value)).digest("hex");
  return Object.fromEntries(given.map(([name, value]) => [name, digest(value)]));
}

/** Returns the named options. Those that are not set are `undefined`, so that a spread removes them. */
export function pickOptions(options: NodeOptions, names: readonly (keyof NodeOptions)[]): NodeOptions {
  return Object.fromEntries(names.map((name) => [name, options[name]]));
}
