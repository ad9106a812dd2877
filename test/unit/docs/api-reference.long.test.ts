// Checks that the API reference in docs/api is complete and matches what the current types generate.

import { readdirSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { Cache } from "../../../src/client/cache.ts";
import * as library from "../../../src/index.ts";
import { ROOT } from "../../support/ensure-built.ts";
import { readPage } from "../../support/pages.ts";
import { apiPages } from "./api-reference/pages.ts";

test("The API reference is current; if not, run `npm run docs:api`", () => {
  const files = readdirSync(join(ROOT, "docs/api"));

  const written = Object.fromEntries(files.map((file) => [file, readPage(`docs/api/${file}`).text]));

  expect(written).toEqual(Object.fromEntries(apiPages()));
});

test("The API reference has every export of the package and every method of Cache", () => {
  const [index, cache] = [readPage("docs/api/README.md").text, readPage("docs/api/cache.md").text];
  const methods = Object.getOwnPropertyNames(Cache.prototype).filter((name) => name !== "constructor");

  expect(Object.keys(library).filter((name) => !index.includes(`[\`${name}\`]`))).toEqual([]);
  expect(methods.filter((name) => !cache.includes(`### \`Cache.${name}\``))).toEqual([]);
});
