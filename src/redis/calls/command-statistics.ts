// Per-command counters for INFO commandstats, and the log of slow commands for SLOWLOG. A command's time
// runs from its start to its result, so it includes waiting for other nodes.

import { type Grants, mayUseAllKeys, mayUseKey, PREFIX_BYTES_MAX } from "../../base/connection/acl-grants.ts";
import { type CommandSpec, keyIndexes } from "../protocol/command-table.ts";
import { ErrorReply, RawReply, type Reply } from "../protocol/reply.ts";
import type { Request } from "../protocol/request.ts";
import type { Session } from "../session/session.ts";
import type { Call } from "./command-call.ts";

/** The largest `slowlog-max-len`. An entry takes up to 20 KiB. */
export const SLOW_ENTRIES_MAX = 1_024;
/** As in Redis, a logged command is cut to this many arguments of this many bytes. */
const EXCERPT_ARGUMENTS_MAX = 32;
const ARGUMENT_BYTES_MAX = 128;
const MINUS = 45;

interface Counts {
  calls: number;
  ms: number;
  rejected: number;
  failed: number;
}

interface SlowEntry {
  readonly reply: Reply;
  /** The starts of the keys that `reply` shows. Empty if its arguments can be about any key. */
  readonly keys: readonly string[];
}

/** Counts the commands that this node's Redis clients send. */
export class CommandStatistics {
  /** `slowlog-log-slower-than`; negative to log nothing. */
  slowMicros = 10_000;
  /** `slowlog-max-len`. The oldest entry is dropped first. */
  slowEntriesMax = 128;
  /** The entries of SLOWLOG GET, newest first. */
  readonly slowLog: SlowEntry[] = [];
  readonly #counts = new Map<CommandSpec, Counts>();
  #nextId = 0;

  /** Records a command that has run for `ms`. */
  ended({ spec, request, reply }: Call, ms: number, session: Session): void {
    this.count(spec, reply, ms);
    // The arguments of AUTH and HELLO hold secrets.
    if (1_000 * ms < this.slowMicros || this.slowMicros < 0 || spec.flags.includes("no_auth")) return;
    const times = [Math.floor(session.lastMs / 1_000), Math.round(1_000 * ms)];
    const name = session.name.slice(0, ARGUMENT_BYTES_MAX);
    const entry = [this.#nextId++, ...times, excerptOf(request), session.address, name];
    this.slowLog.unshift({ reply: entry, keys: keysOf(spec, request) });
    if (this.slowLog.length > this.slowEntriesMax) this.slowLog.pop();
  }

  /** The slow log without the commands whose keys and values the user may not read. */
  slowLogFor(grants: Grants | undefined): readonly Reply[] {
    const isReadable = ({ keys }: SlowEntry): boolean =>
      keys.length === 0 ? mayUseAllKeys(grants, "read") : keys.every((key) => mayUseKey(grants, "read", key));
    return this.slowLog.filter(isReadable).map(({ reply }) => reply);
  }

  /** Counts a command without logging it. */
  count(spec: CommandSpec, reply: Reply | undefined, ms: number): void {
    const counts = this.#countsOf(spec);
    counts.calls++;
    counts.ms += ms;
    if (reply instanceof ErrorReply || (reply instanceof RawReply && reply.bytes[0] === MINUS))
      counts.failed++;
  }

  /** Records a command that was refused before it ran. */
  rejected(spec: CommandSpec): void {
    this.#countsOf(spec).rejected++;
  }

  /** The fields of INFO commandstats. */
  fields(): readonly (readonly [string, string])[] {
    return [...this.#counts].map(([{ name }, { calls, ms, rejected, failed }]) => {
      const time = `usec=${Math.round(1_000 * ms)},usec_per_call=${((1_000 * ms) / (calls || 1)).toFixed(2)}`;
      return [`cmdstat_${name}`, `calls=${calls},${time},rejected_calls=${rejected},failed_calls=${failed}`];
    });
  }

  resetCounts(): void {
    this.#counts.clear();
  }

  #countsOf(spec: CommandSpec): Counts {
    let counts = this.#counts.get(spec);
    if (counts === undefined) {
      counts = { calls: 0, ms: 0, rejected: 0, failed: 0 };
      this.#counts.set(spec, counts);
    }
    return counts;
  }
}

function keysOf(spec: CommandSpec, request: Request): readonly string[] {
  // A script can use keys that it does not declare.
  if (spec.group === "scripting") return [];
  return keyIndexes(spec, request)
    .slice(0, EXCERPT_ARGUMENTS_MAX)
    .map((index) => request.at(index).toString("utf8", 0, PREFIX_BYTES_MAX));
}

/** Copies the start of a request, so that the log does not keep its input buffer. */
function excerptOf(request: Request): Reply[] {
  const count = request.length > EXCERPT_ARGUMENTS_MAX ? EXCERPT_ARGUMENTS_MAX - 1 : request.length;
  const args: Reply[] = [];
  for (let index = 0; index < count; index++) {
    const bytes = request.at(index);
    const more = bytes.length - ARGUMENT_BYTES_MAX;
    const parts = more > 0 ? [bytes.subarray(0, -more), Buffer.from(`... (${more} more bytes)`)] : [bytes];
    args.push(Buffer.concat(parts));
  }
  if (count < request.length) args.push(`... (${request.length - count} more arguments)`);
  return args;
}
