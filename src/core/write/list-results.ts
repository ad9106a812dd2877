// The results of a list of calls, packed as records (`collection-format.ts`), because replicas only keep
// them. Each has a head with its type, format, a number and an expiry, and then a value or an error's text.
// A hit that has the same value as the hit before it leaves that out.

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
import type { ValueFormat } from "../messages/values.ts";

export type ListResult = GetReply | WriteReply | Pick<Failure, "kind" | "code" | "message">;

const TYPE = { false: 0, true: 1, number: 2, miss: 3, hit: 4, sameHit: 5, refusal: 6 } as const;
const HEAD_BYTES = 18;

export function packResults(results: readonly ListResult[]): Uint8Array {
  const heads = new Uint8Array(HEAD_BYTES * results.length);
  const view = viewOf(heads);
  let lastValue: Uint8Array | undefined;
  const records = results.map((result, index): MemberRecord => {
    const at = HEAD_BYTES * index;
    const [type, format, number, value] = fieldsOf(result);
    const isSame = type === TYPE.hit && value.length > 0 && value === lastValue;
    if (type === TYPE.hit && value.length > 0) lastValue = value;
    view.setUint8(at, isSame ? TYPE.sameHit : type);
    view.setUint8(at + 1, format);
    view.setFloat64(at + 2, number);
    if (result.kind !== "failed") view.setFloat64(at + 10, result.expiresAt ?? 0);
    return [heads.subarray(at, at + HEAD_BYTES), isSame ? NO_PAYLOAD : value];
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

/** Returns `undefined` if the bytes are malformed. The values are views of them. */
export function parseResults(bytes: Uint8Array): readonly ListResult[] | undefined {
  const reader = new RecordReader(bytes);
  const starts = collectionKindOf({ format: 0, value: bytes }) && reader.starts();
  if (starts === undefined || starts.some((at) => reader.member(at).length !== HEAD_BYTES)) return undefined;
  let lastValue: Uint8Array = NO_PAYLOAD;
  return Array.from(starts, (at) => {
    const [head, value] = [viewOf(reader.member(at)), reader.payload(at)];
    if (head.getUint8(0) === TYPE.hit && value.length > 0) lastValue = value;
    return resultOf(head, head.getUint8(0) === TYPE.sameHit ? lastValue : value);
  });
}

function resultOf(head: DataView, value: Uint8Array): ListResult {
  const [type, number, expiresAt] = [head.getUint8(0), head.getFloat64(2), head.getFloat64(10)];
  if (type <= TYPE.number)
    return { kind: "written", id: 0, outcome: type === TYPE.number ? number : type === TYPE.true, expiresAt };
  if (type > TYPE.sameHit) {
    const message = readUtf8(value, 0, value.length) ?? "";
    return { kind: "failed", code: ERROR_CODES[number] ?? "ERR_PROTOCOL", message };
  }
  const format = head.getUint8(1) as ValueFormat;
  return { kind: "got", id: 0, found: type !== TYPE.miss, format, value, version: number, expiresAt };
}
