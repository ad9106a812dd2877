// Holds the frames of a race, and delivers them one at a time. Each direction between two processes is a
// *link* that keeps its order, as TCP does. A script names the link of each delivery; after its end, the
// oldest frame goes first. Timers fire only while no frame waits, so nothing times out merely because it was
// held.

import { isGossip } from "../../../src/core/messages/members.ts";
import type { Message } from "../../../src/core/messages/message.ts";
import { advance } from "../virtual/runtime.ts";
import type { HeldFrame } from "../world/connections.ts";
import type { EventQueue } from "../world/event-queue.ts";

/** How long a script waits in all for frames that timers send. Longer delays may cause stale reads. */
const WAIT_MS_MAX = 8;
/** An older frame goes first. A favourite's retries could otherwise keep back the frame that they await. */
const HELD_MS_MAX = 100;
/** Beyond every timeout of a call. */
const RACE_MS_MAX = 15_000;

export interface Schedule {
  /** The links of the first deliveries, such as `A > r1`. */
  readonly script: readonly string[];
  /** A link that afterwards delivers only while no other can. */
  readonly slowLink?: string | undefined;
  /** A caller whose frames afterwards go first. */
  readonly favourite?: string | undefined;
}

export interface Delivery {
  readonly link: string;
  readonly target: string;
  readonly label: string;
  /** The caller whose call led to the frame. */
  readonly caller: string;
  /** A bit for each earlier delivery that the frame's sender may have known of. */
  readonly causes: bigint;
}

export interface Step extends Delivery {
  /** The oldest frame of another caller that could have been delivered instead. */
  readonly rival: Delivery | undefined;
}

interface Waiting extends Delivery {
  readonly number: number;
  readonly sinceMs: number;
  deliver(): void;
}

/** Something that happens before the delivery with the index `step`, or when nothing else can. */
export interface Interruption {
  readonly step: number;
  /** A process whose frames wait until then. */
  readonly muted?: string | undefined;
  happen(): void;
}

export class Deliveries {
  readonly done: Step[] = [];
  readonly #queue: EventQueue;
  readonly #nameOf: (host: string) => string;
  readonly #links = new Map<string, Waiting[]>();
  /** For each process: the deliveries that it may know of, and the caller of its last one. */
  readonly #known = new Map<string, Pick<Delivery, "causes" | "caller">>();
  readonly #stepMs: number;
  #count = 0;
  #interruption: Interruption | undefined;
  #waitedMs = 0;

  constructor(
    queue: EventQueue,
    nameOf: (host: string) => string,
    { interruption, stepMs }: { readonly interruption: Interruption | undefined; readonly stepMs: number },
  ) {
    this.#stepMs = stepMs;
    this.#queue = queue;
    this.#nameOf = nameOf;
    this.#interruption = interruption;
  }

  /** Takes a frame, unless it is background traffic on an idle link. */
  maybeHold({ source, target, messages, deliver }: HeldFrame): boolean {
    const label = messages.map(labelOf).filter(Boolean).join(", ");
    return this.hold({ source, target, deliver }, label);
  }

  /** @param label Empty for background traffic, which no script names. */
  hold({ deliver, ...hosts }: Omit<HeldFrame, "messages">, label: string): boolean {
    const [source, target] = [this.#nameOf(hosts.source), this.#nameOf(hosts.target)];
    const link = `${source} > ${target}`;
    const waiting = this.#links.get(link) ?? [];
    if (label === "" && waiting.length === 0 && !this.#isMuted(link)) return false;
    const { causes, caller } = this.#known.get(source) ?? { causes: 0n, caller: source };
    waiting.push({
      link,
      target,
      label,
      caller,
      causes,
      deliver,
      number: this.#count++,
      sinceMs: this.#queue.nowMs,
    });
    this.#links.set(link, waiting);
    return true;
  }

  /** Delivers frames until `isOver` holds and none is left. Returns false if the calls hang. */
  async run({ script, slowLink, favourite }: Schedule, isOver: () => boolean): Promise<boolean> {
    const untilMs = this.#queue.nowMs + RACE_MS_MAX;
    let isScripted = true;
    while (this.#queue.nowMs < untilMs) {
      await advance(this.#queue, this.#stepMs);
      const heads = this.#heads();
      const background = heads.find(({ label }) => label === "");
      const interruption = this.#interruption;
      if (background !== undefined) {
        this.#deliver(background, heads);
      } else if (
        interruption !== undefined &&
        (this.done.length >= interruption.step || heads.length === 0)
      ) {
        this.#interruption = undefined;
        interruption.happen();
      } else if (heads.length > 0) {
        const link = isScripted ? script[this.done.length] : undefined;
        const isPreferred = (head: Waiting) =>
          this.#queue.nowMs - head.sinceMs > HELD_MS_MAX ||
          (head.link !== slowLink && head.caller === (favourite ?? head.caller));
        const next = link ? heads.find((head) => head.link === link) : (heads.find(isPreferred) ?? heads[0]);
        if (next !== undefined) this.#deliver(next, heads);
        else this.#waitedMs += this.#stepMs;
        isScripted &&= this.#waitedMs < WAIT_MS_MAX;
      } else if (isOver()) {
        return true;
      } else {
        const count = this.#count;
        await advance(this.#queue, untilMs - this.#queue.nowMs, () => this.#count > count || isOver());
      }
    }
    return false;
  }

  /** The first frame of each link, oldest first. */
  #heads(): Waiting[] {
    const heads: Waiting[] = [];
    for (const [link, [head]] of this.#links)
      if (head !== undefined && !this.#isMuted(link)) heads.push(head);
    return heads.sort((a, b) => a.number - b.number);
  }

  #isMuted(link: string): boolean {
    const muted = this.#interruption?.muted;
    return muted !== undefined && link.startsWith(`${muted} `);
  }

  #deliver(frame: Waiting, heads: readonly Waiting[]): void {
    const { link, target, label, caller, causes } = frame;
    this.#links.get(link)!.shift();
    if (label !== "") {
      const own = (1n << BigInt(this.done.length)) | (this.#known.get(target)?.causes ?? 0n);
      this.#known.set(target, { causes: causes | own, caller });
      this.done.push({
        link,
        target,
        label,
        caller,
        causes,
        rival: heads.find((each) => each.caller !== caller),
      });
    }
    frame.deliver();
  }
}

const BACKGROUND = new Set([
  "ping",
  "pong",
  "leasePing",
  "leasePong",
  "idle",
  "used",
  "purged",
  "purgeAck",
  "pinnedRoom",
  "confirm",
  "topology",
  "topologyUpdate",
]);

function labelOf(message: Message): string {
  if (isGossip(message) || BACKGROUND.has(message.kind)) return "";
  if (message.kind === "forward") return `forward ${labelOf(message.request)}`;
  if (message.kind === "decide") return `decide ${message.basis}${message.patch ? " patch" : ""}`;
  if (message.kind === "replicated") return message.status;
  if (message.kind === "failed") return `failed ${message.code}`;
  if (message.kind !== "write") return message.kind;
  const { change } = message;
  return "condition" in change && change.condition !== "none"
    ? `${change.type} if ${change.condition}`
    : change.type;
}
