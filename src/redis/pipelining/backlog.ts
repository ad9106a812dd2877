// Chooses the commands of a backlog that run as one transaction (`backlog-commits.ts`). A backlog is a write
// and the commands that wait behind it: on its connection, or in the unordered mode in its lane.
//
// Keys live on different nodes, so single writes keep their order only by taking a round each. A transaction
// takes three rounds for all of them, but costs more for each key, and reports only a key's last change.
// All keys of a batch are prepared in one step. A longer commit would wait out the failure of a node.

import { BATCH_BYTES_MAX, BATCH_KEYS_MAX } from "../atomic/commit-writes.ts";
import type { Call } from "../calls/command-call.ts";
import type { Handler } from "../calls/command-context.ts";
import { keysOf, mayWrite } from "../commands/transactions.ts";
import { ALONE, ANY_KEYS } from "../order/command-claims.ts";
import type { Claim } from "../order/command-order.ts";
import type { Queued } from "../session/session.ts";

/** Fewer writes cost less one at a time. */
const WRITES_MIN = 8;
/** A script or a MULTI is a transaction anyway, so it counts as this many writes. */
const WRITES_PER_TRANSACTION = 4;
/** Checking more keys costs more than the round that a write saves. */
const KEYS_PER_WRITE_MAX = 8;
/** A command with more bytes in its request and its old values runs alone: a commit replicates both. */
export const COMMAND_BYTES_MAX = 32 * 1024;

/** These write a key that they do not name as such. */
const ACROSS_DATABASES: ReadonlySet<string> = new Set(["copy", "move"]);

/** A parsed request. Its call has already ended if the request was refused or only queued. */
export interface Step {
  readonly call: Call;
  readonly claim: Claim;
  handler: Handler;
  /** Whether the command has run in a batch, so that `handler` only returns its reply. */
  isBatched?: boolean;
  /** Whether the command must not run in a batch, because one has failed or its values are large. */
  runsAlone?: boolean;
  /** Its keys, once {@link findBatch} has looked at it. */
  keys?: readonly string[];
}

/** Consecutive commands, from a write to a write. */
export interface Batch {
  readonly steps: readonly Step[];
  readonly keys: readonly string[];
  readonly bytes: number;
}

export interface BatchRules {
  readonly database: number;
  /** The bytes that a transaction first reads of a key; `undefined` if that is not known. */
  sizeOf(key: string): number | undefined;
  /** Whether commands that are not transactions anyway may be part of one. */
  readonly allowsPlainCommands: boolean;
  /** Whether a subscriber follows the key's changes; `undefined` if none follows any key. */
  readonly isWatched: ((key: string) => boolean) | undefined;
  /** Multiplies the writes that a batch needs; 0 if even a single write must take its turn in one. */
  demandOn(keys: readonly string[]): number;
}

/** Returns the longest batch from `first` on that is worth its commit, if there is one. */
export function findBatch(first: Step, followers: Iterable<Step>, rules: BatchRules): Batch | undefined {
  const steps: Step[] = [];
  const keys = new Set<string>();
  const writers = new Map<string, Step>();
  let [bytes, writes, writesMin] = [0, 0, WRITES_MIN];
  let hasMessage = false;
  let best = { count: 0, keyCount: 0, bytes };
  const rest = followers[Symbol.iterator]();
  for (let step: Step | undefined = first; step !== undefined; step = rest.next().value) {
    const commands = step.call.isDone ? [] : commandsOf(step.call);
    if (
      step.claim === ALONE ||
      step.runsAlone ||
      commands.some(({ spec }) => ACROSS_DATABASES.has(spec.name))
    )
      break;
    // A script publishes with the commit, and would pass the message.
    if (hasMessage && step.claim === ANY_KEYS) break;
    hasMessage ||= step.claim.kind === "message";
    const isTransaction = step.call.transaction !== undefined || step.call.spec.group === "scripting";
    const isWrite = commands.some(mayWrite);
    for (const { request } of commands) request.database = rules.database;
    step.keys ??= keysOf(commands);
    if (step.keys.length > 0 && !isTransaction && !rules.allowsPlainCommands) break;
    if (isWrite && rules.isWatched !== undefined && hidesChange(step, writers, rules.isWatched)) break;
    if (step === first) writesMin *= rules.demandOn(step.keys);
    for (const key of step.keys) keys.add(key);
    bytes += bytesOf(step, rules.sizeOf);
    if (bytes > BATCH_BYTES_MAX || keys.size > BATCH_KEYS_MAX) break;
    steps.push(step);
    if (!isWrite) continue;
    writes += isTransaction ? WRITES_PER_TRANSACTION : 1;
    if (writes >= writesMin && keys.size <= writes * KEYS_PER_WRITE_MAX)
      best = { count: steps.length, keyCount: keys.size, bytes };
  }
  if (best.count === 0) return undefined;
  return { steps: steps.slice(0, best.count), keys: [...keys].slice(0, best.keyCount), bytes: best.bytes };
}

/**
 * Whether the write could replace an earlier one of a watched key; if not, adds it to `writers`. Scripts with
 * the same keys may share an event, because a rate limiter's would otherwise take a round each.
 */
function hidesChange(step: Step, writers: Map<string, Step>, isWatched: (key: string) => boolean): boolean {
  const keys = step.keys!; // `findBatch` has set them
  for (const key of keys.filter(isWatched)) {
    const earlier = writers.get(key);
    const areScripts = [step, earlier].every((each) => each?.call.spec.group === "scripting");
    if (earlier !== undefined && !(areScripts && earlier.keys!.join() === keys.join())) return true;
    writers.set(key, step);
  }
  return step.claim === ANY_KEYS;
}

/** What a step adds to its batch; `Infinity` if it is too large for any. */
export function bytesOf({ call, keys = [] }: Step, sizeOf: BatchRules["sizeOf"]): number {
  let bytes = call.transaction?.bytes ?? call.request.bytes;
  for (const key of keys) bytes += sizeOf(key) ?? 0;
  return bytes > COMMAND_BYTES_MAX ? Number.POSITIVE_INFINITY : bytes;
}

/** The command, or those of its transaction. */
export function commandsOf(call: Call): readonly Queued[] {
  return call.transaction?.queue ?? [call];
}
