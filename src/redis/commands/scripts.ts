// EVAL, EVALSHA, their read-only forms, and SCRIPT. A script runs on a snapshot of its keys, and its writes
// are committed atomically (`atomic/optimistic-commit.ts`). A script that fails halfway writes nothing,
// whereas Redis would keep its earlier writes. `atomic/group-delete.ts` commits very many deletes.

import { slotOfKey } from "../../base/hashing/hash.ts";
import { nextTurn } from "../../io/time/real-timers.ts";
import { TRANSACTION_KEYS_MAX } from "../../wire/limits.ts";
import { runAtomically } from "../atomic/group-commit.ts";
import type { Call } from "../calls/command-call.ts";
import type { Context, Handler } from "../calls/command-context.ts";
import { lockAttributes } from "../keyspace/evicted-last.ts";
import { ask } from "../keyspace/fan-out.ts";
import { KeyView } from "../keyspace/transaction-view.ts";
import { CommandError, errorOf } from "../protocol/errors.ts";
import { ErrorReply, OK, RawReply, type Reply } from "../protocol/reply.ts";
import { channelBytes } from "../pub-sub/pub-sub.ts";
import type { Script } from "../scripts/script-cache.ts";
import { errorLine } from "../scripts/status-and-error-replies.ts";
import { parseReceiversKey, type ScriptRun } from "../scripts/worker-messages.ts";
import { ScriptInputs } from "./script-inputs.ts";
import { TOO_MANY_WRITES } from "./transactions.ts";

/** Maximum runs of a script. A script that needs a key not in KEYS is run again once that key is fetched. */
const DISCOVERIES_MAX = 100;
/** How many writes of a script are buffered in one turn of the event loop, so that heartbeats go on. */
const WRITES_PER_TURN = 1_024;

interface Evaluation {
  readonly script: Script;
  readonly isReadOnly: boolean;
  readonly keys: readonly Buffer[];
  readonly inputs: ScriptInputs;
  readonly database: number;
  readonly args: readonly Buffer[];
}

function evaluate(findScript: (call: Call, context: Context) => Script, isReadOnly: boolean): Handler {
  return async (call, context) => {
    const keyCount = keyCountOf(call);
    const script = findScript(call, context);
    const keys = call.args.slice(3, 3 + keyCount);
    const names = call.keys(3, 3 + keyCount);
    const evaluation = {
      ...{ script, keys, database: call.request.database, args: call.args.slice(3 + keyCount) },
      inputs: new ScriptInputs(names, context),
      isReadOnly: isReadOnly || isMarkedReadOnly(script.source),
    };
    if (context.services.isCluster && new Set(names.map(slotOfKey)).size > 1)
      throw new CommandError("CROSSSLOT Keys in request don't hash to the same slot");
    if (call.keyspace instanceof KeyView) return runOn(call.keyspace, context, evaluation);
    const writes = evaluation.isReadOnly || names.length > TRANSACTION_KEYS_MAX ? [] : names;
    const outcome = await runAtomically({
      ...{ keyspace: call.keyspace, context, watched: new Map(), writes },
      run: (view, frozen) => runOn(view, frozen, evaluation),
    });
    if (outcome.kind === "done") return outcome.result;
    if (outcome.kind === "failed") return errorOf(outcome.failure, true);
    if (outcome.kind === "several") return TOO_MANY_WRITES;
    return new ErrorReply("BUSY The script conflicted with concurrent writes on every attempt: retry");
  };
}

function keyCountOf(call: Call): number {
  const count = call.integer(2);
  if (count > BigInt(call.count - 3))
    throw new CommandError("ERR Number of keys can't be greater than number of args");
  if (count < 0n) throw new CommandError("ERR Number of keys can't be negative");
  return Number(count);
}

/** Accepted shebang flags: Redis' own, and Upstash's `allow-key-locking`. Only `no-writes` has an effect. */
const FLAGS = new Set([
  "no-writes",
  "allow-oom",
  "allow-stale",
  "no-cluster",
  "allow-cross-slot-keys",
  "allow-key-locking",
]);

/**
 * Whether the script's shebang declares it read-only: `#!lua flags=no-writes`.
 * @throws {CommandError} for an unknown engine, option or flag
 */
function isMarkedReadOnly(source: string): boolean {
  if (!source.startsWith("#!")) return false;
  const [engine = "", ...options] = source.split("\n", 1)[0]!.trimEnd().split(" ");
  if (engine !== "#!lua") throw new CommandError(`ERR Unexpected engine in script shebang: ${engine}`);
  const flags = options.flatMap((option) => {
    if (!option.startsWith("flags=")) throw new CommandError(`ERR Unknown lua shebang option: ${option}`);
    return option.slice("flags=".length).split(",");
  });
  const unknown = flags.find((flag) => !FLAGS.has(flag));
  if (unknown !== undefined) throw new CommandError(`ERR Unexpected flag in script shebang: ${unknown}`);
  return flags.includes("no-writes");
}

/** Runs the script, and reruns it whenever it needs a key not yet fetched. Buffers its writes in `view`. */
async function runOn(view: KeyView, context: Context, evaluation: Evaluation): Promise<Reply> {
  const { session, services } = context;
  const { script, isReadOnly, inputs } = evaluation;
  const { entries, existing, pages } = inputs;
  const receivers = new Map<string, number>();
  // An earlier command of the same MULTI may have returned these values.
  const readBefore = view.readCount;
  const problem = await inputs.begin(view);
  if (problem !== undefined) return problem;
  const run: ScriptRun = {
    keys: evaluation.keys.map((key) => key.toString("latin1")),
    args: evaluation.args.map((arg) => arg.toString("latin1")),
    ...{ entries, existing, pages, receivers },
    ...{ isReadOnly, nowMs: services.wallMs(), valueBytesMax: services.valueBytesMax },
    seed: Math.floor(Math.random() * 2 ** 31),
    ...{ access: session.access, protocol: session.protocol },
    ...{ database: evaluation.database, isCluster: services.isCluster },
  };
  for (let round = 0; round < DISCOVERIES_MAX; round++) {
    const result = await services.scripts.run({ ...script, run });
    // A script that needed an unfetched key runs again. Skip its log messages now, to avoid duplicates.
    if (result.logged !== undefined && result.kind !== "missing")
      services.scriptLog.write(script.sha, result.logged);
    if (result.kind === "failed") return errorLine(result.text);
    if (result.kind === "done") {
      let count = 0;
      for (const [key, entry] of result.writeSet) {
        if (++count % WRITES_PER_TURN === 0) await nextTurn();
        const attributes = entry.attributes ?? lockAttributes(key, entry.value);
        const put = { type: "put", ...entry, attributes, condition: "none", ifVersion: 0 } as const;
        await ask((waiter) => view.write(key, put, waiter));
      }
      for (const key of result.dropped) view.dropped.add(key);
      for (const key of result.absentDeletes) view.absentDeletes.add(key);
      view.addBlindDeletes(result.blindDeletes, readBefore);
      for (const { channel, payload, isSharded } of result.published)
        view.whenDone(() => services.pubSub.publish(channel, payload, isSharded));
      return new RawReply(result.reply);
    }
    const countReceivers = async (key: string): Promise<void> => {
      const { channel, isSharded } = parseReceiversKey(key);
      const others = await services.listeners.receiversElsewhere(channelBytes(channel), isSharded);
      receivers.set(key, others + services.pubSub.receiversOf(channel, isSharded));
    };
    await Promise.all(result.channels.map(countReceivers));
    const problem = await inputs.fetch(view, result);
    if (problem !== undefined) return problem;
  }
  return new ErrorReply(
    `ERR the script reads too many undeclared keys (the limit is about ${DISCOVERIES_MAX}): pass them in KEYS`,
  );
}

const byText = (call: Call, { services }: Context): Script => services.scriptCache.add(call.args[1]!);

const bySha = (call: Call, { services }: Context): Script => {
  const script = services.scriptCache.find(call.word(1));
  if (script === undefined) throw new CommandError("NOSCRIPT No matching script. Please use EVAL.");
  return script;
};

const load: Handler = async (call, { services }) => {
  const script = services.scriptCache.add(call.args[2]!);
  const result = await services.scripts.run({ ...script, run: undefined });
  return result.kind === "failed" ? errorLine(result.text) : script.sha;
};

const flush: Handler = (call, { services }) => {
  const mode = call.count > 2 ? call.option(2) : "sync";
  if (call.count > 3 || (mode !== "sync" && mode !== "async"))
    throw new CommandError("ERR SCRIPT FLUSH only support SYNC|ASYNC option");
  services.scriptCache.clear();
  return OK;
};

const kill: Handler = (_call, { services }) => {
  if (services.scripts.kill()) return OK;
  throw new CommandError("NOTBUSY No scripts in execution right now.");
};

export const SCRIPT_COMMANDS: Readonly<Record<string, Handler>> = {
  eval: evaluate(byText, false),
  evalsha: evaluate(bySha, false),
  eval_ro: evaluate(byText, true),
  evalsha_ro: evaluate(bySha, true),
  "script|load": load,
  "script|exists": (call, { services }) =>
    call.optionsFrom(2).map((sha) => (services.scriptCache.find(sha) === undefined ? 0 : 1)),
  "script|flush": flush,
  "script|kill": kill,
};
