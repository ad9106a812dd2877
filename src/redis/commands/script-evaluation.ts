// One EVAL as a job of `atomic/group-commit.ts`: runs the script in the worker thread, and buffers its
// writes.
//
// The scripts that wait behind it for the same keys travel to the thread with it, as a chain. Each runs on
// the entries as the one before left them, and finds its result ready when its turn comes.

import { VALUE_FORMAT } from "../../core/messages/values.ts";
import { isSameAttributes } from "../../core/shared/entry-attributes.ts";
import { nextTurn } from "../../io/time/real-timers.ts";
import type { AtomicRun } from "../atomic/optimistic-commit.ts";
import type { Call } from "../calls/command-call.ts";
import type { Context, ViewRun } from "../calls/command-context.ts";
import { counterAttributes, lockAttributes } from "../keyspace/evicted-last.ts";
import { ask } from "../keyspace/fan-out.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { KeyView } from "../keyspace/transaction-view.ts";
import { limitReply } from "../protocol/errors.ts";
import { RawReply, type Reply } from "../protocol/reply.ts";
import { channelBytes } from "../pub-sub/pub-sub.ts";
import type { Script } from "../scripts/script-cache.ts";
import { isQueuedByKeys } from "../scripts/script-scope.ts";
import { errorLine } from "../scripts/status-and-error-replies.ts";
import {
  mayChain,
  parseReceiversKey,
  type ScriptJob,
  type ScriptResult,
} from "../scripts/worker-messages.ts";
import { ScriptInputs } from "./script-inputs.ts";

/** Maximum runs of a script. A script that needs a key not in KEYS is run again once that key is fetched. */
const DISCOVERIES_MAX = 100;
/** How many writes of a script are buffered in one turn of the event loop, so that heartbeats go on. */
const WRITES_PER_TURN = 1_024;
/** The most scripts behind the first of a chain. Those that the thread skips are sent in vain. */
const FOLLOWERS_MAX = 63;
const NONE: ReadonlyMap<never, never> = new Map<never, never>();

type Ended = Exclude<ScriptResult, { kind: "missing" }>;
type Inputs = Pick<NonNullable<ScriptJob["run"]>, "entries" | "existing" | "pages" | "receivers">;
const NO_INPUTS: Inputs = { entries: NONE, existing: NONE, pages: NONE, receivers: NONE };

export interface EvaluationOptions {
  readonly script: Script;
  readonly isReadOnly: boolean;
  /** The declared keys, as the keyspace names them. */
  readonly names: readonly string[];
}

let lastChainId = 0;

export class ScriptEvaluation implements AtomicRun<Reply> {
  readonly keyspace: Keyspace;
  readonly context: Context;
  readonly watched = NONE;
  readonly writes: readonly string[];
  readonly #call: Call;
  readonly #options: EvaluationOptions;
  readonly #inputs: ScriptInputs;
  readonly #seed = Math.floor(Math.random() * 2 ** 31);
  /** The same in each run of an attempt, so that the script asks for the same keys and members. */
  #clock: { readonly nowMs: number; readonly timeUs: number } | undefined;
  /** Its result from a chain, which holds for that view only. */
  #ahead: { readonly view: KeyView; readonly result: Ended } | undefined;
  /** Whether a chain has ended before this script. It then travels alone, so it is sent in vain only once. */
  #wasSkipped = false;

  constructor(call: Call, context: Context, options: EvaluationOptions) {
    const { script, names } = options;
    this.keyspace = call.keyspace;
    this.context = context;
    this.writes = isQueuedByKeys(call.spec, script, names.length) ? names : [];
    this.#call = call;
    this.#options = options;
    this.#inputs = new ScriptInputs(names, context);
  }

  /** Runs the script, and reruns it whenever it needs a key not yet fetched. */
  async run(view: KeyView, context: Context, later: readonly ViewRun<unknown>[] = []): Promise<Reply> {
    // An earlier command of the same MULTI may have returned these values.
    const readBefore = view.readCount;
    if (this.#ahead?.view === view) return this.#apply(this.#ahead.result, view, readBefore);
    const { entries, existing, pages } = this.#inputs;
    const receivers = new Map<string, number>();
    const inputs = { entries, existing, pages, receivers };
    const { services } = context;
    let problem = await this.#inputs.begin(view);
    this.#call.valueBytes = this.#inputs.valueBytes;
    for (let round = 0; problem === undefined && round < DISCOVERIES_MAX; round++) {
      const followers = round === 0 && mayChain(entries) ? this.#followersIn(later) : [];
      const result = await this.#runChain(followers, { view, context, inputs });
      const isGroup = result.kind === "done" && result.blindDeletes.length > 0;
      const missing =
        result.kind === "missing" ? result : isGroup ? this.#inputs.missingForRebase() : undefined;
      if (missing === undefined) return this.#apply(result as Ended, view, readBefore);
      const countReceivers = async (key: string): Promise<void> => {
        const { channel, isSharded } = parseReceiversKey(key);
        const others = await services.listeners.receiversElsewhere(channelBytes(channel), isSharded);
        receivers.set(key, others + services.pubSub.receiversOf(channel, isSharded));
      };
      await Promise.all(missing.channels.map(countReceivers));
      problem = await this.#inputs.fetch(view, missing);
    }
    const advice = `(the limit is about ${DISCOVERIES_MAX}): pass them in KEYS`;
    return problem ?? limitReply(`ERR the script reads too many undeclared keys ${advice}`);
  }

  /** The scripts at the front of the jobs. */
  #followersIn(later: readonly ViewRun<unknown>[]): readonly ScriptEvaluation[] {
    const followers: ScriptEvaluation[] = [];
    for (const job of this.#wasSkipped ? [] : later) {
      if (!(job instanceof ScriptEvaluation) || job.#wasSkipped || followers.length === FOLLOWERS_MAX) break;
      followers.push(job);
    }
    return followers;
  }

  async #runChain(
    followers: readonly ScriptEvaluation[],
    { view, context, inputs }: { readonly view: KeyView; readonly context: Context; readonly inputs: Inputs },
  ): Promise<ScriptResult> {
    const { scripts, wallMs } = context.services;
    const nowMs = wallMs();
    if (followers.length === 0) return scripts.run(this.#jobOf(inputs, nowMs));
    const id = ++lastChainId;
    const [own, ...results] = await Promise.all(
      [this, ...followers].map((each, index) =>
        scripts.run({ ...each.#jobOf(index === 0 ? inputs : NO_INPUTS, nowMs), link: { id, index } }),
      ),
    );
    // A script that ends the thread has a result, although the thread may have skipped those before it.
    let isUnbroken = own!.kind !== "missing";
    for (const [index, result] of results.entries()) {
      isUnbroken &&= result.kind !== "missing";
      if (isUnbroken) followers[index]!.#ahead = { view, result: result as Ended };
      else followers[index]!.#wasSkipped = true;
    }
    return own!; // the chain begins with this script
  }

  #jobOf(inputs: Inputs, nowMs: number): Omit<ScriptJob, "id"> {
    const { script, isReadOnly, names } = this.#options;
    const { session, services } = this.context;
    const words = this.#call.args.slice(3).map((word) => word.toString("latin1"));
    if (this.#clock?.nowMs !== nowMs) this.#clock = { nowMs, timeUs: services.scripts.nextTimeUs(nowMs) };
    const run = {
      ...inputs,
      ...this.#clock,
      ...{ keys: words.slice(0, names.length), args: words.slice(names.length), seed: this.#seed },
      ...{ isReadOnly, valueBytesMax: services.valueBytesMax, isCluster: services.isCluster },
      ...{ access: session.access, protocol: session.protocol, database: this.#call.request.database },
    };
    return { ...script, run };
  }

  async #apply(result: Ended, view: KeyView, readBefore: number): Promise<Reply> {
    const { scriptLog, pubSub } = this.context.services;
    if (result.logged !== undefined) scriptLog.write(this.#options.script.sha, result.logged);
    if (result.kind === "failed") return (result.aborts ? limitReply : errorLine)(result.text);
    let count = 0;
    for (const [key, entry] of result.writeSet) {
      if (++count % WRITES_PER_TURN === 0) await nextTurn();
      const isString = entry.format !== VALUE_FORMAT.msgpack;
      // A short string is evicted last even if it began as a counter.
      const isUnmarked =
        entry.attributes === undefined || isSameAttributes(entry.attributes, counterAttributes(key));
      const attributes =
        (isString && isUnmarked ? lockAttributes(key, entry.value) : undefined) ?? entry.attributes;
      const put = { type: "put", ...entry, attributes, condition: "none", ifVersion: 0 } as const;
      await ask((waiter) => view.write(key, put, waiter));
    }
    for (const key of result.dropped) view.dropped.add(key);
    for (const key of result.absentDeletes) view.absentDeletes.add(key);
    view.addBlindDeletes(result.blindDeletes, readBefore);
    for (const { channel, payload, isSharded } of result.published)
      view.whenDone(() => pubSub.publish(channel, payload, isSharded));
    return new RawReply(result.reply);
  }
}
