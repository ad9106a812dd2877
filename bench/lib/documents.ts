// JSON documents of 10 to 60 kB, as APIs and queries return them. Each stresses another part of a codec: long
// strings, wide rows, nested small objects, fractions, IDs as names, optional fields, text that is not ASCII.

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { Prng } from "../../src/base/hashing/prng.ts";

const WORDS = "order build north river stable report window market signal garden paper engine".split(" ");
const FOREIGN_WORDS = "Größe café город 東京 こんにちは 🎉 mañana".split(" ");

/** Returns the same documents on every call, by name. They have been through JSON, as an API's answer has. */
export function generateDocuments(): Record<string, unknown> {
  const prng = new Prng(1);
  const below = (end: number): number => prng.below(end);
  const list = <T>(length: number, item: (index: number) => T): T[] =>
    Array.from({ length }, (_, at) => item(at));
  const phrase = (count: number, words = WORDS): string => list(count, () => prng.pick(words)).join(" ");
  const url = (): string => `https://example.com/${phrase(3).replaceAll(" ", "/")}/${below(1e6)}`;
  const measure = (unit: string) => ({ text: `${below(4_000)} ${unit}`, value: below(4e6) });
  const settings = list(32, (index) => `${phrase(2).replace(" ", "_")}_${index}`);
  const documents = {
    links: { jobs: list(450, () => ({ name: phrase(1 + below(4)), url: url(), state: phrase(1) })) },
    "wide rows": list(60, () =>
      Object.fromEntries(settings.map((name) => [name, below(3) ? below(300) : null])),
    ),
    matrix: list(12, () => ({ cells: list(12, () => ({ distance: measure("km"), time: measure("min") })) })),
    polygon: { type: "Polygon", points: list(550, () => [below(1e8) / 1e6 + 0.1, below(1e8) / 1e6 + 0.1]) },
    catalog: Object.fromEntries(
      list(200, () => [
        1e8 + below(1e8),
        {
          title: phrase(3),
          logo: null,
          topics: list(below(5), () => below(1e9)),
          prices: [{ cents: below(1e5) }],
        },
      ]),
    ),
    posts: list(80, (id) => ({
      id,
      text: phrase(5 + below(20), below(2) ? WORDS : [...WORDS, ...FOREIGN_WORDS]),
      ...(below(3) === 0 && { replyTo: below(1e9) }),
      author: { id: below(1e9), name: phrase(2), avatar: url(), isVerified: below(9) === 0 },
      ...(below(2) === 0 && { media: list(1 + below(3), () => ({ url: url(), width: 640, height: 480 })) }),
      createdAt: new Date(1.7e12 + below(1e9)).toISOString(),
    })),
  };
  return JSON.parse(JSON.stringify(documents));
}

/** Returns the folder's JSON files by name. */
export function readDocuments(folder: string): Record<string, unknown> {
  const names = readdirSync(folder).filter((name) => name.endsWith(".json"));
  return Object.fromEntries(
    names.map((name) => [name, JSON.parse(readFileSync(join(folder, name), "utf8"))]),
  );
}
