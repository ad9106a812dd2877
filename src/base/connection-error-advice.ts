// The advice in connection error messages. Applications pass the secret and the address as options to
// `connect`, while the `ringhold` command takes them from flags. So each gets different advice.

/**
 * The advice that a node sends to a client that gave no secret. It applies only to the `ringhold` command, so
 * the client library replaces this text. Nodes of every release send exactly these words.
 */
export const COMMAND_SECRET_ADVICE = "give it with --secret-file or RINGHOLD_SECRET";
const PROGRAM_SECRET_ADVICE = "give it in the option secret, or in the URL as ringhold://:SECRET@host";

/** Appended to the error message of `connect` when no node is listening at any of the given addresses. */
export const START_ADVICE = ": check the address, or start a local cluster with `npx ringhold cluster start`";

/** In a node's reason for refusing a connection, replaces advice on CLI flags with advice on options. */
export function adviceForProgram(reason: string): string {
  return reason.replace(COMMAND_SECRET_ADVICE, PROGRAM_SECRET_ADVICE);
}

/**
 * Adapts a client error message for the CLI: names flags instead of options, and removes the advice to start
 * a cluster, because the CLI adds its own.
 */
export function adviceForCommand(message: string): string {
  return message.replaceAll(PROGRAM_SECRET_ADVICE, COMMAND_SECRET_ADVICE).replace(START_ADVICE, "");
}
