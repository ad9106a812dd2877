// The worker thread's side of scripting: one Lua VM for all scripts, and the host functions that they call.

import { createHash } from "node:crypto";
import { ReplyWriter } from "../protocol/reply.ts";
import { REDIS_VERSION } from "../protocol/version.ts";
import {
  killedAt,
  LOGGED_BYTES_MAX,
  LOGGED_MAX,
  SCRIPT_BYTES_MAX,
  SCRIPT_STEPS_MAX,
} from "../scripts/limits.ts";
import { BIT } from "../scripts/lua/bit-library.ts";
import { WIDE_INTEGERS } from "../scripts/lua/int64-wrappers.ts";
import { fromJson, toJson } from "../scripts/lua/json.ts";
import { LUA_NULL, Lua, LuaError, LuaStopped, type LuaValue, VALUES_MAX } from "../scripts/lua/lua.ts";
import { type Libraries, LuaBroken } from "../scripts/lua/lua-stack.ts";
import { unpackAll, unpackLimit, unpackOne } from "../scripts/lua/msgpack-decoder.ts";
import { packMessages } from "../scripts/lua/msgpack-encoder.ts";
import { formatNumber } from "../scripts/lua/number-format.ts";
import { STRUCT } from "../scripts/lua/struct-library.ts";
import { untilZero } from "../scripts/status-and-error-replies.ts";
import { type Logged, PROGRESS, type ScriptJob, type ScriptResult } from "../scripts/worker-messages.ts";
import { errorTable } from "./conversions.ts";
import { RedisCallExecutor } from "./redis-call-executor.ts";
import { BOOT } from "./sandbox.ts";
import { ScriptChain } from "./script-chain.ts";

/** A Lua VM whose memory has grown beyond this is replaced, because WebAssembly memory never shrinks. */
const VM_BYTES_MAX = 32 * 1024 * 1024;
/** The numbers that scripts pass to `redis.log` for the levels "notice" and "warning". */
const LOG_NOTICE = 2;
const LOG_WARNING = 3;
const OUT_OF_STEPS = killedAt(`${SCRIPT_STEPS_MAX} steps`);

const LIBRARIES: Libraries = {
  ...WIDE_INTEGERS,
  bit: BIT,
  cmsgpack: { pack: packMessages, unpack: unpackAll, unpack_one: unpackOne, unpack_limit: unpackLimit },
  struct: STRUCT,
};

/** Runs script jobs in a Lua VM, which it creates and replaces as needed. */
export class WorkerJobHandler {
  #lua: Lua | undefined;
  #run: RedisCallExecutor | undefined;
  #messages: Logged["messages"][number][] = [];
  #dropped = 0;
  readonly #progress: Int32Array;
  readonly #chain = new ScriptChain();
  /** Shared by all runs, which saves each the allocation of a buffer. */
  readonly #writer = new ReplyWriter();

  /** @param progress Shared with the main thread: see {@link PROGRESS}. */
  constructor(progress: Int32Array = new Int32Array(2)) {
    this.#progress = progress;
  }

  take(job: ScriptJob): ScriptResult {
    Atomics.store(this.#progress, PROGRESS.size, 0);
    Atomics.store(this.#progress, PROGRESS.jobId, job.id);
    const result = this.#chain.run(job, (linked) => this.#execute(linked));
    this.#run = undefined;
    if (this.#messages.length === 0) return result;
    const logged = { messages: this.#messages, dropped: this.#dropped };
    this.#messages = [];
    this.#dropped = 0;
    return { ...result, logged };
  }

  #execute({ id, sha, source, run }: ScriptJob): ScriptResult {
    const lua = this.#vm();
    this.#run = run === undefined ? undefined : new RedisCallExecutor(run, this.#progress);
    try {
      const code = withoutShebang(source);
      const [outcome, value, line] = lua.call([sha, code, run?.keys, run?.args, run?.seed]);
      if (outcome === "syntax")
        return failed(id, `ERR Error compiling script (new function): ${String(value)}`);
      const missing = this.#run?.missing;
      if (missing !== undefined) return { id, kind: "missing", ...missing };
      if (outcome === "memory") throw new LuaBroken(String(value));
      if (this.#run?.abortedBy !== undefined)
        return aborted(id, `${this.#run.abortedBy}; the script wrote nothing`);
      if (lua.isOverValues) return aborted(id, `ERR ${killedAt(`${VALUES_MAX} returned or encoded values`)}`);
      if (outcome === "error") return failed(id, withPosition(String(value), sha, Number(line)));
      return { id, kind: "done", ...(this.#run?.result(value, this.#writer) ?? NOTHING) };
    } catch (error) {
      if (error instanceof LuaStopped) return aborted(id, withPosition(`ERR ${OUT_OF_STEPS}`, sha, 1));
      if (!(error instanceof LuaBroken)) throw error;
      this.#lua = undefined;
      return aborted(
        id,
        withPosition(`OOM ${error.message}: a script may use at most ${SCRIPT_BYTES_MAX} bytes`, sha, 1),
      );
    }
  }

  /** Buffers a `redis.log` message. Levels below LOG_NOTICE are ignored, as in Redis by default. */
  #log([level, ...parts]: readonly LuaValue[]): void {
    if (level !== LOG_NOTICE && level !== LOG_WARNING) return;
    if (this.#messages.length >= LOGGED_MAX) {
      this.#dropped++;
      return;
    }
    const bytes = parts.map((part) => textOf(part).slice(0, LOGGED_BYTES_MAX)).join(" ");
    const text = Buffer.from(bytes.slice(0, LOGGED_BYTES_MAX), "latin1").toString();
    this.#messages.push({ severity: level === LOG_NOTICE ? "notice" : "warning", text });
  }

  #vm(): Lua {
    if (this.#lua === undefined || this.#lua.memoryBytes > VM_BYTES_MAX) {
      const limits = {
        memoryBytesMax: SCRIPT_BYTES_MAX,
        stepsMax: SCRIPT_STEPS_MAX,
        stepsMessage: OUT_OF_STEPS,
      };
      const setup = { boot: BOOT, libraries: LIBRARIES };
      this.#lua = new Lua(setup, (name, args) => this.#answer(name, args), limits);
    }
    return this.#lua;
  }

  #answer(name: string, args: readonly LuaValue[]): LuaValue {
    switch (name) {
      case "call":
      case "pcall": {
        const reply = this.#run!.command(args);
        if (name === "call" && reply instanceof Map && reply.has("err")) throw new LuaError(reply);
        return reply;
      }
      case "encode":
        return toJson(args[0]);
      case "decode":
        return fromJson(textOf(args[0]));
      case "null":
        return LUA_NULL;
      case "version":
        return REDIS_VERSION;
      case "sha1hex":
        if (args.length !== 1) throw new LuaError(errorTable("ERR wrong number of arguments"));
        return createHash("sha1").update(textOf(args[0]), "latin1").digest("hex");
      case "log":
        this.#log(args);
        return undefined;
      case "setresp":
        if (args[0] !== 2 && args[0] !== 3)
          throw new LuaError(errorTable("ERR RESP version must be 2 or 3."));
        this.#run!.protocol = args[0];
        return undefined;
      default:
        throw new Error(`No host function is named ${name}`);
    }
  }
}

const NOTHING = {
  reply: new Uint8Array(0),
  writeSet: new Map(),
  dropped: [],
  blindDeletes: [],
  absentDeletes: [],
  published: [],
};

/** Removes a script's `#!` line, which is not valid Lua. Keeps the newline, so line numbers do not shift. */
function withoutShebang(source: string): string {
  return source.replace(/^#![^\n]*/, "");
}

function failed(id: number, text: string): ScriptResult {
  return { id, kind: "failed", text };
}

function aborted(id: number, text: string): ScriptResult {
  return { id, kind: "failed", text, aborts: true };
}

/** Appends the script and line to an error, in Redis' format. */
function withPosition(text: string, sha: string, line: number): string {
  return `${untilZero(text)} script: ${sha}, on @user_script:${line}.`;
}

/** A string or number as Lua's `tostring` gives it; empty for other values. */
function textOf(value: LuaValue): string {
  if (typeof value === "number") return formatNumber(value, 14);
  return typeof value === "string" ? value : "";
}
