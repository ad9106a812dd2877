// The manual's rules of style, which `npm run lint` checks.

import { statSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { ROOT } from "../support/ensure-built.ts";
import { allPages, examplesOf, nestedPages } from "../support/pages.ts";

const KIB = 1024;

describe("The manual", () => {
  const pages = [...allPages(), ...nestedPages()];

  test("has pages of at most 30,000 bytes, and a README below 8 KiB", () => {
    const large = pages.filter(({ path }) => statSync(join(ROOT, path)).size > 30_000);
    const readme = statSync(join(ROOT, "README.md")).size;

    expect(large.map(({ path }) => path)).toEqual([]);
    expect(readme).toBeLessThan(8 * KIB);
  });

  test("has a language tag on every code block", () => {
    const unnamed = pages.flatMap((page) =>
      examplesOf(page)
        .filter(({ language }) => language === "")
        .map(({ line }) => `${page.path}:${line}`),
    );

    expect(unnamed).toEqual([]);
  });
});
