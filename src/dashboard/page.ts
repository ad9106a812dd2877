// Provides the dashboard's HTML. When run from source it is built on first request. The published package
// replaces this file with the prebuilt page (`.build/replacements.ts`).

import type { Page } from "./build-page.ts";

let built: Promise<Page> | undefined;

export function page(): Promise<Page> {
  built ??= import("./build-page.ts").then(async ({ buildPage }) => (await buildPage()).page);
  return built;
}
