// What does it cost to encode and decode an object, compared with JSON?
//
// Baselines: JSON including UTF-8 conversion, and the general codec (validation, then msgpackr), which is the
// only one in release 0.2.0. The codecs alternate over all values, so that V8 cannot specialize them for one
// object shape. The last value is the worst case: the fast codec must fall back at its last element.
//
// Run with `npm run bench -- values [ROUNDS] [FOLDER]`. The folder's JSON files replace the generated
// documents.

import { ownCpuMicros } from "../src/benchmarks/load/cpu-time.ts";
import { packGeneral, unpackGeneral } from "../src/client/values/full-msgpack-codec.ts";
import { decodeValue, encodeValue } from "../src/client/values/value-codec.ts";
import { generateDocuments, readDocuments } from "./lib/documents.ts";
import { median } from "./lib/median.ts";
import { VALUES } from "./lib/sample-values.ts";

const rounds = Number(process.argv[2] ?? 7);
const folder = process.argv[3];
const WARMUP_ROUNDS = 2;
/** Each measurement repeats its value until it has processed about this many bytes, counted as JSON. */
const BATCH_BYTES = 1_000_000;
const LIMIT = Number.POSITIVE_INFINITY;

interface Codec {
  encode(value: unknown): Uint8Array;
  decode(bytes: Buffer): unknown;
}

const decode = (bytes: Buffer): unknown => decodeValue(0, bytes);
const CODECS: Readonly<Record<string, Codec>> = {
  JSON: {
    encode: (value) => Buffer.from(JSON.stringify(value)),
    decode: (bytes) => JSON.parse(bytes.toString()),
  },
  general: { encode: (value) => packGeneral(value), decode: unpackGeneral },
  default: { encode: (value) => encodeValue(value, LIMIT).bytes, decode },
  records: { encode: (value) => encodeValue(value, LIMIT, true).bytes, decode },
};

const SAMPLES: Readonly<Record<string, unknown>> = {
  session: VALUES.session,
  "300 rows": VALUES.rows,
  "dates, not ASCII": VALUES.rows.map((_, id) => ({
    id,
    at: new Date(id),
    city: "Köln",
    title: `Товар ${id}`,
  })),
  "2,000 distinct names": Object.fromEntries(Array.from({ length: 2_000 }, (_, id) => [`user:${id}`, id])),
  ...(folder === undefined ? generateDocuments() : readDocuments(folder)),
  "rows, then a Map": [...VALUES.rows, new Map()],
};

function microsOf(calls: number, call: () => unknown): number {
  const before = ownCpuMicros();
  for (let left = calls; left > 0; left--) call();
  return (ownCpuMicros() - before) / calls;
}

const cells = Object.entries(SAMPLES).flatMap(([sample, value]) =>
  Object.entries(CODECS).map(([name, codec]) => {
    const calls = Math.ceil(BATCH_BYTES / JSON.stringify(value).length);
    const bytes = Buffer.from(codec.encode(value));
    return { sample, name, codec, value, bytes, calls, encodes: [] as number[], decodes: [] as number[] };
  }),
);
for (let round = 0; round < WARMUP_ROUNDS + rounds; round++) {
  for (const { codec, value, bytes, calls, encodes, decodes } of cells) {
    encodes.push(microsOf(calls, () => codec.encode(value)));
    decodes.push(microsOf(calls, () => codec.decode(bytes)));
  }
}

console.log(`Node ${process.version}, microseconds of CPU time, medians of ${rounds} rounds`);
const middle = (micros: readonly number[]): number => Number(median(micros.slice(WARMUP_ROUNDS)).toFixed(1));
console.table(
  cells.map(({ sample, name, bytes, encodes, decodes }) => ({
    value: sample,
    codec: name,
    bytes: bytes.length,
    encode: middle(encodes),
    decode: middle(decodes),
  })),
);
