// What an error advises when a client cannot connect. A program and the `ringhold` command take their secret
// and their address from different places, so each needs its own advice.

/** Nodes of every release send this text when a secret is missing. `connect` reads neither of the two. */
export const COMMAND_SECRET_ADVICE = "give it with --secret-file or RINGHOLD_SECRET";
const PROGRAM_SECRET_ADVICE = "give it in the option secret, or in the URL as ringhold://:SECRET@host";

/** The end of the message of `connect` when no seed has a listening node. */
export const START_ADVICE = ": check the address, or start a local cluster with `npx ringhold cluster start`";

/** Rewrites a node's reason for a refusal for a program that uses the client. */
export function adviceForProgram(reason: string): string {
  return reason.replace(COMMAND_SECRET_ADVICE, PROGRAM_SECRET_ADVICE);
}

/** Rewrites a client's error message for the `ringhold` command, which adds its own advice on starting. */
export function adviceForCommand(message: string): string {
  return message.replaceAll(PROGRAM_SECRET_ADVICE, COMMAND_SECRET_ADVICE).replace(START_ADVICE, "");
}
