// The results of a list of calls, packed as records (`collection-format.ts`), because replicas only keep
// them. Each has a head with its type, format, a number, an expiry and a source, and then a value or an
// error's text.

import { ERROR_CODES } from "../../base/errors.ts";
import { readUtf8, utf8Bytes } from "../../base/text/utf8.ts";
import {
  collectionKindOf,
  type MemberRecord,
  NO_PAYLOAD,
  packRecords,
  RecordReader,
  viewOf,
} from "../collections/collection-format.ts";
import type { Failure, GetReply, WriteReply } from "../messages/replies.ts";
import type { ListedCall, ValueFormat } from "../messages/values.ts";

export type ListResult = ListedRead | WriteReply | Pick<Failure, "kind" | "code" | "message">;

export interface ListedRead extends GetReply {
  /** In place of the value: the index of an earlier call that has stored or read it. */
  readonly source?: number;
}

const TYPE = { false: 0, true: 1, number: 2, miss: 3, hit: 4, refusal: 5 } as const;
const HEAD_BYTES = 20;

export function packResults(results: readonly ListResult[]): Uint8Array {
  const heads = new Uint8Array(HEAD_BYTES * results.length);
  const view = viewOf(heads);
  const records = results.map((result, index): MemberRecord => {
    const at = HEAD_BYTES * index;
    const [type, format, number, value] = fieldsOf(result);
    view.setUint8(at, type);
    view.setUint8(at + 1, format);
    view.setFloat64(at + 2, number);
    if (result.kind !== "failed") view.setFloat64(at + 10, result.expiresAt ?? 0);
    view.setInt16(at + 18, (result.kind === "got" ? result.source : undefined) ?? -1);
    return [heads.subarray(at, at + HEAD_BYTES), value];
  });
  return packRecords("hash", records);
}

function fieldsOf(result: ListResult): readonly [type: number, format: number, number, Uint8Array] {
  if (result.kind === "got")
    return [result.found ? TYPE.hit : TYPE.miss, result.format, result.version, result.value];
  if (result.kind === "failed")
    return [TYPE.refusal, 0, ERROR_CODES.indexOf(result.code), utf8Bytes(result.message)];
  const { outcome } = result;
  return [typeof outcome === "number" ? TYPE.number : Number(outcome), 0, Number(outcome), NO_PAYLOAD];
}

/** Returns `undefined` if the bytes are malformed. The values are views of them, or those of the calls. */
export function parseResults(
  bytes: Uint8Array,
  calls: readonly ListedCall[],
): readonly ListResult[] | undefined {
  const reader = new RecordReader(bytes);
  const starts = collectionKindOf({ format: 0, value: bytes }) && reader.starts();
  if (starts === undefined || starts.length > calls.length) return undefined;
  const values: Uint8Array[] = [];
  const results: ListResult[] = [];
  for (const [index, at] of starts.entries()) {
    const head = viewOf(reader.member(at));
    if (head.byteLength !== HEAD_BYTES) return undefined;
    const source = head.getInt16(18);
    const value = source < 0 ? reader.payload(at) : values[source];
    if (value === undefined) return undefined;
    const { change } = calls[index]!; // checked above
    values.push(change?.type === "set" ? change.value : value);
    results.push(resultOf(head, value));
  }
  return results;
}

function resultOf(head: DataView, value: Uint8Array): ListResult {
  const [type, number, expiresAt] = [head.getUint8(0), head.getFloat64(2), head.getFloat64(10)];
  if (type <= TYPE.number)
    return { kind: "written", id: 0, outcome: type === TYPE.number ? number : type === TYPE.true, expiresAt };
  if (type > TYPE.hit) {
    const message = readUtf8(value, 0, value.length) ?? "";
    return { kind: "failed", code: ERROR_CODES[number] ?? "ERR_PROTOCOL", message };
  }
  const format = head.getUint8(1) as ValueFormat;
  return { kind: "got", id: 0, found: type !== TYPE.miss, format, value, version: number, expiresAt };
}
