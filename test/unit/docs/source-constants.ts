// Reads the constants that the manual states from the source text, because most are not exported. They are
// found by name within a folder, so they can move between files.

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../support/ensure-built.ts";

/** A number, or a constant as `folder NAME`. A file name follows if the folder has several of that name. */
export type Figure = number | string;

const texts = new Map<string, readonly string[]>();

/** Returns the value of a figure. @throws if its constant is missing or has several values */
export function numberOf(figure: Figure): number {
  if (typeof figure === "number") return figure;
  const [folder = "", name = "", suffix = ".ts"] = figure.split(" ");
  const pattern = new RegExp(`\\b${name}(?:: \\w+)?\\s*[:=]\\s*([\\d_][\\d_ *]*)(?=[,;}\\n])`, "g");
  const values = sourcesIn(folder, suffix)
    .flatMap((text) => [...text.matchAll(pattern)])
    .map(([, expression]) => evaluate(expression!));
  const [value, ...others] = new Set(values);
  if (value === undefined || others.length > 0) {
    throw new Error(
      `src/${folder} has ${values.length} values of ${name}: say here where the limit stands now`,
    );
  }
  return value;
}

function sourcesIn(folder: string, suffix: string): readonly string[] {
  const key = `${folder} ${suffix}`;
  const found =
    texts.get(key) ??
    readdirSync(join(ROOT, "src", folder), { recursive: true, encoding: "utf8" })
      .filter((file) => file.endsWith(suffix))
      .map((file) => readFileSync(join(ROOT, "src", folder, file), "utf8"));
  texts.set(key, found);
  return found;
}

/** Evaluates a constant's expression, which is a product of numbers and powers. */
export function evaluate(expression: string): number {
  return expression
    .replaceAll("_", "")
    .split(/(?<!\*)\*(?!\*)/)
    .map((factor) => factor.split("**").map(Number))
    .reduce((product, [base = Number.NaN, exponent = 1]) => product * base ** exponent, 1);
}
