// Error replies in Redis' wording. Clients and test suites match on the first word; the rest is for people.

import { DATABASE_COUNT } from "../../base/keys/redis-key-encoding.ts";
import type { Failure } from "../../core/messages/replies.ts";
import { COMMANDS } from "./command-table.ts";
import { ErrorReply } from "./reply.ts";

/** Thrown for an invalid request. Its message is the error reply. */
export class CommandError extends Error {}

export const SYNTAX_ERROR = "ERR syntax error";
export const NOT_AN_INTEGER = "ERR value is not an integer or out of range";
export const NOT_A_FLOAT = "ERR value is not a valid float";
export const WRONG_TYPE = "WRONGTYPE Operation against a key holding the wrong kind of value";
export const NO_SUCH_DATABASE = "ERR DB index is out of range";

/** Redis' own limit on a string. */
const REDIS_STRING_BYTES_MAX = 512 * 1024 * 1024;

/** The error reply at a limit that Redis lacks. */
export function limitReply(text: string): ErrorReply {
  return new ErrorReply(text, { aborts: true });
}

/** Like {@link limitReply}, for a handler to throw. */
export function limitError(text: string): CommandError {
  return new CommandError(text, { cause: limitReply(text) });
}

/** The error for a string that would have `bytes`, which is more than the node allows. */
export function tooLong(
  bytes: number,
  text = "ERR string exceeds maximum allowed size (proto-max-bulk-len)",
): CommandError {
  return bytes > REDIS_STRING_BYTES_MAX ? new CommandError(text) : limitError(text);
}

/** The error for selecting a database that does not exist; `undefined` if it exists. */
export function selectError(index: number, isCluster: boolean): string | undefined {
  if (isCluster && index !== 0) return "ERR SELECT is not allowed in cluster mode";
  return index >= 0 && index < DATABASE_COUNT ? undefined : NO_SUCH_DATABASE;
}

/** The error for a key command on a connection that has selected a database that does not exist. */
export function inNoDatabase(index: number): ErrorReply {
  return new ErrorReply(`${NO_SUCH_DATABASE}: this connection selected ${index}, which does not exist`);
}

/** Converts a {@link CommandError} into its error reply. Rethrows any other error, which is a bug. */
export function replyToError(error: unknown): ErrorReply {
  if (!(error instanceof CommandError)) throw error;
  return error.cause instanceof ErrorReply ? error.cause : new ErrorReply(error.message);
}

/** Builds the failure for a request that the Redis server rejects itself, before anything is written. */
export function localFailure(code: Failure["code"], message: string): Failure {
  return { kind: "failed", id: 0, code, message, applied: "no", elsewhere: false };
}

/** Whether the reply reports that the cluster did not answer an operation by its deadline. */
export function isOutageReply(reply: unknown): boolean {
  return reply instanceof ErrorReply && reply.facts.outage !== undefined;
}

/** The failure of a write that waited in a pipeline behind a command that ran into an outage. */
const NOT_RUN: Failure = localFailure("ERR_NO_QUORUM", "An earlier command of the pipeline failed");
const NOT_RUN_IN_TIME: Failure = localFailure("ERR_TIMEOUT", `${NOT_RUN.message}: not written`);

/** The failure for writes behind this reply. A client that retries a `TIMEOUT` then retries them too. */
export function notRunAfter(reply: unknown): Failure {
  return reply instanceof ErrorReply && reply.facts.outage === "TIMEOUT" ? NOT_RUN_IN_TIME : NOT_RUN;
}

/** Converts a failed cache operation into a Redis error reply. */
export function errorOf(failure: Failure, isWrite: boolean): ErrorReply {
  const appliedNote = failure.applied === "maybe" ? "; the write may have been applied" : "";
  const noted = (text: string): ErrorReply => new ErrorReply(text + appliedNote, { aborts: true });
  const timeout = (text: string): ErrorReply =>
    new ErrorReply(`TIMEOUT ${text}${appliedNote}`, { outage: "TIMEOUT", aborts: true });
  const refusal = (outage: "NOREPLICAS" | "CLUSTERDOWN", text: string): ErrorReply =>
    new ErrorReply(`${outage} ${text}`, { outage, aborts: true });
  switch (failure.code) {
    case "ERR_NO_QUORUM":
      if (failure === NOT_RUN) return refusal("NOREPLICAS", `${failure.message}: not written`);
      if (!isWrite) return refusal("CLUSTERDOWN", "Not enough replicas of the key can be reached");
      if (failure.applied === "no") return refusal("NOREPLICAS", "Not enough good replicas to write.");
      return timeout("Not enough replicas answered");
    case "ERR_TIMEOUT":
      return timeout(failure.message);
    case "ERR_OVERLOADED":
      return noted(`BUSY ${failure.message}`);
    case "ERR_FULL":
      return noted(`OOM command not allowed when used memory > 'maxmemory'. ${failure.message}`);
    case "ERR_WRONG_TYPE":
      return new ErrorReply(WRONG_TYPE);
    case "ERR_NOT_A_NUMBER":
      return new ErrorReply(NOT_AN_INTEGER);
    default:
      return noted(`ERR ${failure.message}`);
  }
}

/** Like {@link errorOf}, for a handler to throw. */
export function commandErrorOf(failure: Failure, isWrite: boolean): CommandError {
  const cause = errorOf(failure, isWrite);
  return new CommandError(cause.text, { cause });
}

export function wrongArity(name: string): ErrorReply {
  return new ErrorReply(`ERR wrong number of arguments for '${name}' command`);
}

/** The error for an unknown command or subcommand. Like Redis, it quotes 128 characters of the arguments. */
export function unknownCommand(args: readonly Uint8Array[]): ErrorReply {
  const name = latin1(args[0]!, 128);
  if (COMMANDS.has(name.toLowerCase()))
    return new ErrorReply(
      `ERR unknown subcommand '${latin1(args[1]!, 128)}'. Try ${name.toUpperCase()} HELP.`,
    );
  if (name.toLowerCase() === "sentinel")
    return new ErrorReply(
      `ERR unknown command '${name}': Ringhold has no Sentinel. For failover, connect to one DNS name for all nodes, or use a cluster client with --redis-redirects`,
    );
  let rest = "";
  for (const arg of args.slice(1)) {
    if (rest.length >= 128) break;
    rest += `'${latin1(arg, 128 - rest.length)}' `;
  }
  return new ErrorReply(`ERR unknown command '${name}', with args beginning with: ${rest}`);
}

function latin1(bytes: Uint8Array, lengthMax: number): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, Math.min(bytes.length, lengthMax)).toString("latin1");
}
