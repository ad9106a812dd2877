import { describe, expect, it } from "vitest";
import type { WriteRequest } from "../../../../src/core/messages/requests.ts";
import type { Change } from "../../../../src/core/messages/values.ts";
import { loadPlaceholder } from "../../../../src/core/shared/entry-metadata.ts";
import { applyBatch } from "../../../../src/core/write/apply-write-batch.ts";
import { entry, version, WALL_MS } from "../fixture.ts";
import { setTo } from "../trio.ts";

const AT = {
  wallMs: WALL_MS,
  limits: () => ({ bytesMax: 1_024, membersMax: 1_024 }),
  alwaysWritesTombstone: false,
  isInvalidated: () => false,
} as const;
const text = (value: Uint8Array | undefined) => value && new TextDecoder().decode(value);
const increment: Change = { type: "increment", by: 1, ttlMs: 0 };

function requests(...changes: readonly Change[]): WriteRequest[] {
  const common = { kind: "write", id: 1, key: "k", write: "quorum", notAfter: 0, begunAt: 1 } as const;
  return changes.map((change, index) => ({
    ...common,
    change,
    opClient: 7,
    opSeq: index + 1,
    attempt: 1,
    isDecidedHere: false,
  }));
}

describe("applyBatch", () => {
  it("lets a delete cancel the load whose value is decided in the same batch", () => {
    const placeholder = entry({ format: 0, value: loadPlaceholder(1) });
    const store: Change = {
      type: "put",
      value: Uint8Array.of(1),
      format: 2,
      expiresAt: 0,
      condition: "version",
      ifVersion: placeholder.version,
    };

    const { content, outcomes } = applyBatch(requests({ type: "delete" }, store), placeholder, AT);

    expect(outcomes).toMatchObject([{ outcome: false }, { outcome: false }]);
    expect(content).toMatchObject({ value: undefined });
  });

  it("stores the tombstone of a real delete when a later delete of the batch finds nothing", () => {
    const changes = requests(increment, { type: "delete" }, { type: "delete" });

    const { content } = applyBatch(changes, undefined, { ...AT, alwaysWritesTombstone: true });

    expect(content).toMatchObject({ value: undefined, format: 0 });
  });

  it("applies changes in order, and returns an outcome for each", () => {
    const changes = requests(
      increment,
      increment,
      { type: "delete" },
      { type: "touch", ttlMs: 5 },
      increment,
    );

    const { outcomes, content, operations } = applyBatch(changes, undefined, AT);

    expect(outcomes.map((each) => each.status === "ok" && each.outcome)).toEqual([1, 2, true, false, 1]);
    expect(text(content?.value)).toBe("1");
    // An operation that wrote nothing is not recorded for deduplication, so its retry may still write.
    expect(operations.map(({ opSeq, number }) => [opSeq, number])).toEqual([
      [1, 1],
      [2, 2],
      [3, 0],
      [5, 1],
    ]);
  });

  it("fails a version condition after an earlier write in the same batch", () => {
    const held = entry({ version: version(5) });
    const onHeld = setTo("new", { condition: "version", ifVersion: held.version });

    const { outcomes } = applyBatch(requests(onHeld, onHeld), held, AT);

    expect(outcomes).toEqual([
      { status: "ok", outcome: true },
      { status: "ok", outcome: false },
    ]);
  });

  it("refuses an invalid increment, and still applies the other changes", () => {
    const held = entry({ value: new TextEncoder().encode("words"), format: 1 });

    const { outcomes, content } = applyBatch(requests(increment, setTo("5"), increment), held, AT);

    expect(outcomes[0]).toMatchObject({ status: "refused", code: "ERR_NOT_A_NUMBER" });
    expect(outcomes[2]).toEqual({ status: "ok", outcome: 6 });
    expect(text(content?.value)).toBe("6");
  });

  it("writes a tombstone for a missing key only with alwaysWritesTombstone", () => {
    const changes = requests({ type: "delete" });

    const plain = applyBatch(changes, undefined, AT);
    const marked = applyBatch(changes, undefined, { ...AT, alwaysWritesTombstone: true });

    expect(plain.content).toBeUndefined();
    expect(marked.content).toMatchObject({ value: undefined });
    expect(marked.outcomes).toEqual([{ status: "ok", outcome: false }]);
  });
});
