// Key lookup for the dashboard, as an in-process client of the core.

import { slotOfKey } from "../../base/hash.ts";
import type { ClusterView } from "../../core/cluster/cluster-view.ts";
import { bareValue, freshUntil, hasMetadata, tagsOf } from "../../core/entry-metadata.ts";
import type { ClientReply, GetReply } from "../../core/messages/replies.ts";
import { VALUE_FORMAT } from "../../core/messages/values.ts";
import type { Input } from "../../core/state-machine.ts";
import type { KeyReport } from "../../dashboard/report.ts";
import { clearTimeout, setTimeout } from "../../io/timers.ts";

/** The dashboard's client handle: link handles start at 1, and the Redis server's is 0. */
export const DASHBOARD_HANDLE = -1;

const LOOKUP_MS_MAX = 2_000;
/** Maximum concurrent key lookups; further ones fail at once. */
const LOOKUPS_MAX = 64;
/** The dashboard does not show values larger than this. */
const SHOWN_BYTES_MAX = 64 * 1024;

const FORMATS = Object.fromEntries(
  Object.entries(VALUE_FORMAT).map(([name, number]) => [number, name]),
) as Readonly<Record<number, KeyReport["format"]>>;

type Found = Omit<KeyReport, "key" | "slot" | "replicas">;

export interface KeyLookupPorts {
  feed(input: Input): void;
  readonly view: ClusterView;
  monoMs(): number;
  wallMs(): number;
}

/** Runs a quorum read of one key, and reports its value, metadata and replicas. */
export class KeyLookup {
  readonly #ports: KeyLookupPorts;
  readonly #waiting = new Map<number, (found: Found) => void>();
  #lastId = 0;

  constructor(ports: KeyLookupPorts) {
    this.#ports = ports;
  }

  async find(key: string): Promise<KeyReport> {
    const { feed, view, monoMs } = this.#ports;
    const slot = slotOfKey(key);
    const place = { key, slot, replicas: view.ring?.preferenceList(slot) ?? [] };
    if (this.#waiting.size >= LOOKUPS_MAX)
      return { ...place, outcome: "failed", reason: "Too many concurrent key lookups" };
    this.#lastId = (this.#lastId + 1) % 2 ** 32;
    const id = this.#lastId;
    const found = await new Promise<Found>((resolve) => {
      const timeOut = () => resolve({ outcome: "failed", reason: "No answer within 2 s" });
      const late = setTimeout(timeOut, LOOKUP_MS_MAX);
      this.#waiting.set(id, (answer) => {
        clearTimeout(late);
        resolve(answer);
      });
      const notAfter = monoMs() + LOOKUP_MS_MAX;
      const request = { kind: "get", id, key, read: "quorum", want: "entry", notAfter } as const;
      feed({ kind: "client", client: DASHBOARD_HANDLE, request });
    });
    this.#waiting.delete(id);
    return { ...place, ...found };
  }

  /** Handles the core's reply to a lookup. The reply's bytes are valid only during this call. */
  reply(message: ClientReply): void {
    if (message.kind === "got") this.#waiting.get(message.id)?.(this.#reportOf(message));
    if (message.kind === "failed")
      this.#waiting.get(message.id)?.({ outcome: "failed", reason: message.message });
    if (message.kind !== "overloaded") return;
    for (const id of message.ids)
      this.#waiting.get(id)?.({ outcome: "failed", reason: "This node is overloaded" });
  }

  #reportOf(reply: GetReply): Found {
    if (!reply.found) return { outcome: "absent" };
    const expiresAt = freshUntil(reply);
    const { format, value } = bareValue(reply);
    const isShown = value.length <= SHOWN_BYTES_MAX;
    return {
      outcome: "found",
      version: reply.version,
      ttlMs: expiresAt === 0 ? 0 : Math.max(1, expiresAt - this.#ports.wallMs()),
      tags: hasMetadata(reply.format, reply.value)
        ? tagsOf(reply.value).map((tag) => Buffer.from(tag).toString())
        : [],
      format: FORMATS[format],
      bytes: value.length,
      ...(isShown ? { value: Buffer.from(value).toString("base64") } : {}),
    };
  }
}
