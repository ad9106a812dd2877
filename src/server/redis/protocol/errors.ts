// Error replies in Redis' wording. Clients and test suites match on the first word; the rest is for people.

import type { Failure } from "../../../core/messages/replies.ts";
import { COMMANDS } from "./command-table.ts";
import { ErrorReply } from "./reply.ts";

/** Thrown for an invalid request. Its message is the error reply. */
export class CommandError extends Error {}

export const SYNTAX_ERROR = "ERR syntax error";
export const NOT_AN_INTEGER = "ERR value is not an integer or out of range";
export const NOT_A_FLOAT = "ERR value is not a valid float";
export const WRONG_TYPE = "WRONGTYPE Operation against a key holding the wrong kind of value";
export const NO_SUCH_DATABASE = "ERR DB index is out of range";
export const OVERFLOW = "ERR increment or decrement would overflow";
export const TOO_LONG = "ERR string exceeds maximum allowed size (proto-max-bulk-len)";

/** The error of commands on keys after a client has selected another database than 0. */
export function inNoDatabase(index: bigint): ErrorReply {
  return new ErrorReply(`${NO_SUCH_DATABASE}: this connection selected ${index}, and there is only 0`);
}

/** Converts a failure of the core into a Redis error reply. */
export function errorOf(failure: Failure, isWrite: boolean): ErrorReply {
  const appliedNote = failure.applied === "maybe" ? "; the write may have been applied" : "";
  switch (failure.code) {
    case "ERR_NO_QUORUM":
      return new ErrorReply(
        isWrite && failure.applied === "no"
          ? "NOREPLICAS Not enough good replicas to write."
          : isWrite
            ? `TIMEOUT Not enough replicas answered${appliedNote}`
            : "CLUSTERDOWN Not enough replicas of the key can be reached",
      );
    case "ERR_TIMEOUT":
      return new ErrorReply(`TIMEOUT ${failure.message}${appliedNote}`);
    case "ERR_OVERLOADED":
      return new ErrorReply(`BUSY ${failure.message}${appliedNote}`);
    case "ERR_TOO_LARGE":
      return new ErrorReply(`${TOO_LONG}${appliedNote}`);
    case "ERR_NOT_A_NUMBER":
      return new ErrorReply(NOT_AN_INTEGER);
    default:
      return new ErrorReply(`ERR ${failure.message}${appliedNote}`);
  }
}

/** The error of a request whose number of arguments does not fit. */
export function wrongArity(name: string): ErrorReply {
  return new ErrorReply(`ERR wrong number of arguments for '${name}' command`);
}

/**
 * The error of a request that names no command, or no subcommand, here; quotes the arguments as Redis does,
 * up to 128 characters.
 */
export function unknownCommand(args: readonly Uint8Array[]): ErrorReply {
  const name = latin1(args[0]!, 128);
  if (COMMANDS.has(name.toLowerCase()))
    return new ErrorReply(
      `ERR unknown subcommand '${latin1(args[1]!, 128)}'. Try ${name.toUpperCase()} HELP.`,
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
