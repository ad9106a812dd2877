// EVAL, EVALSHA, their read-only forms, and SCRIPT. A script runs on a snapshot of its keys, and its writes
// are committed atomically (`atomic/optimistic-commit.ts`). A script that fails halfway writes nothing,
// whereas Redis would keep its earlier writes. `atomic/group-delete.ts` commits very many deletes.

import { slotOfKey } from "../../base/hashing/hash.ts";
import { runAtomically } from "../atomic/group-commit.ts";
import type { Call } from "../calls/command-call.ts";
import type { Context, Handler } from "../calls/command-context.ts";
import { KeyView } from "../keyspace/transaction-view.ts";
import { CommandError, errorOf } from "../protocol/errors.ts";
import { ErrorReply, OK } from "../protocol/reply.ts";
import type { Script } from "../scripts/script-cache.ts";
import { errorLine } from "../scripts/status-and-error-replies.ts";
import { ScriptEvaluation } from "./script-evaluation.ts";
import { TOO_MANY_WRITES } from "./transactions.ts";

function evaluate(findScript: (call: Call, context: Context) => Script, isReadOnly: boolean): Handler {
  return async (call, context) => {
    const keyCount = keyCountOf(call);
    const script = findScript(call, context);
    const names = call.keys(3, 3 + keyCount);
    const options = { script, names, isReadOnly: isReadOnly || isMarkedReadOnly(script.source) };
    const evaluation = new ScriptEvaluation(call, context, options);
    if (context.services.isCluster && new Set(names.map(slotOfKey)).size > 1)
      throw new CommandError("CROSSSLOT Keys in request don't hash to the same slot");
    if (call.keyspace instanceof KeyView)
      return (
        context.series?.run(evaluation, call.keyspace, context) ?? evaluation.run(call.keyspace, context)
      );
    const outcome = await runAtomically(evaluation);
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
