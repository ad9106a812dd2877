// Looks up and lists keys for the dashboard, by sending client requests to this node's state machine.

import { slotOfKey } from "../../base/hashing/hash.ts";
import type { MemberId } from "../../base/ids.ts";
import type { ClusterView } from "../../core/cluster/cluster-view.ts";
import { collectionKindOf } from "../../core/collections/collection-format.ts";
import type { ClientReply, GetReply, ScanReply } from "../../core/messages/replies.ts";
import type { ClientRequest, ScanRequest } from "../../core/messages/requests.ts";
import { VALUE_FORMAT } from "../../core/messages/values.ts";
import { type CopyState, copyStateOf, decisiveCopyOf, reasonOf } from "../../core/read/key-state.ts";
import { bareValue, freshUntil, hasMetadata, tagsOf } from "../../core/shared/entry-metadata.ts";
import type { Input } from "../../core/state-machine.ts";
import type { Store } from "../../core/store/store.ts";
import type { KeyReport } from "../../dashboard/node-and-cluster-reports.ts";
import { clearTimeout, setTimeout } from "../../io/time/real-timers.ts";

/** The dashboard's client ID, which routes replies to it. Connections use 1 and up, the Redis server 0. */
export const DASHBOARD_HANDLE = -1;

const LOOKUP_MS_MAX = 2_000;
/** Maximum concurrent lookups and scans; further ones fail at once. */
const LOOKUPS_MAX = 64;
/** The dashboard does not show values larger than this. */
const SHOWN_BYTES_MAX = 64 * 1024;

const FORMATS = Object.fromEntries(
  Object.entries(VALUE_FORMAT).map(([name, number]) => [number, name]),
) as Readonly<Record<number, KeyReport["format"]>>;

type Found = Omit<KeyReport, "key" | "slot" | "replicas">;

export interface Failure {
  readonly kind: "failed";
  readonly message: string;
}

type Answer = GetReply | ScanReply | Failure;

export type ScanRange = Omit<ScanRequest, "kind" | "id">;

export interface KeyLookupPorts {
  feed(input: Input): void;
  readonly view: ClusterView;
  monoMs(): number;
  wallMs(): number;
  readonly store: Store;
  isLoading(key: string): boolean;
  askCopy(member: MemberId, key: string): Promise<CopyState | undefined>;
}

/** Sends the dashboard's reads to this node's state machine, and matches the replies to them. */
export class KeyLookup {
  readonly #ports: KeyLookupPorts;
  readonly #waiting = new Map<number, (answer: Answer) => void>();
  #lastId = 0;

  constructor(ports: KeyLookupPorts) {
    this.#ports = ports;
  }

  /** Runs a quorum read of one key, and reports its state, value, metadata and replicas. */
  async find(key: string): Promise<KeyReport> {
    const { view, monoMs } = this.#ports;
    const slot = slotOfKey(key);
    const place = { key, slot, replicas: view.ring?.preferenceList(slot) ?? [] };
    const notAfter = monoMs() + LOOKUP_MS_MAX;
    const request = {
      kind: "get",
      id: this.#nextId(),
      key,
      read: "quorum",
      want: "entry",
      notAfter,
    } as const;
    const copies = Promise.all(place.replicas.map((member) => this.#ports.askCopy(member, key)));
    const found = await this.#call(view.self, request, (answer): Found => {
      if (answer.kind === "failed") return { outcome: "failed", reason: answer.message };
      return this.#reportOf(answer as GetReply);
    });
    const copy = decisiveCopyOf((await copies).filter((each) => each !== undefined));
    // The replicas that answered may all be behind the read.
    if (copy === undefined || (copy.version ?? 0) < (found.version ?? 0)) return { ...place, ...found };
    return { ...place, ...found, state: `${copy.state}: ${reasonOf(copy, this.#ports.wallMs())}` };
  }

  /** Reports what this node's own copy of the key holds. */
  copyOf(key: string): CopyState {
    const { store, wallMs, isLoading } = this.#ports;
    return copyStateOf(key, { store, wallMs: wallMs(), isLoading: isLoading(key), textOf });
  }

  /** Lists keys from one member's copy of some slots. */
  scan(member: MemberId, range: ScanRange): Promise<ScanReply | Failure> {
    const request = { kind: "scan", id: this.#nextId(), ...range } as const;
    return this.#call(member, request, (answer) => answer as ScanReply | Failure);
  }

  /** Handles the reply to one of the dashboard's requests. Its bytes are valid only during this call. */
  reply(message: ClientReply): void {
    if (message.kind === "got" || message.kind === "scanned" || message.kind === "failed")
      this.#waiting.get(message.id)?.(message);
    if (message.kind !== "overloaded") return;
    for (const id of message.ids)
      this.#waiting.get(id)?.({ kind: "failed", message: "This node is overloaded" });
  }

  #nextId(): number {
    this.#lastId = (this.#lastId + 1) % 2 ** 32;
    return this.#lastId;
  }

  /** Sends a request and decodes the reply with `read` at once, because the reply's buffer is then reused. */
  async #call<T>(
    to: MemberId,
    request: Extract<ClientRequest, { kind: "get" | "scan" }>,
    read: (answer: Answer) => T,
  ): Promise<T> {
    if (this.#waiting.size >= LOOKUPS_MAX)
      return read({ kind: "failed", message: "Too many concurrent key lookups" });
    return await new Promise<T>((resolve) => {
      const finish = (answer: Answer) => {
        clearTimeout(late);
        this.#waiting.delete(request.id);
        resolve(read(answer));
      };
      const late = setTimeout(
        () => finish({ kind: "failed", message: "No answer within 2 s" }),
        LOOKUP_MS_MAX,
      );
      this.#waiting.set(request.id, finish);
      this.#ports.feed({ kind: "client", client: DASHBOARD_HANDLE, request, to });
    });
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
      tags: hasMetadata(reply.format, reply.value) ? tagsOf(reply.value).map(textOf) : [],
      format: collectionKindOf({ format, value }) ?? FORMATS[format],
      bytes: reply.value.length,
      ...(isShown ? { value: Buffer.from(value).toString("base64") } : {}),
    };
  }
}

function textOf(utf8: Uint8Array): string {
  return Buffer.from(utf8).toString();
}
