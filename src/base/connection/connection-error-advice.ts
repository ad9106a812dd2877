// The advice in connection error messages. Applications pass the secret and the address as options to
// `connect`, while the `ringhold` command takes them from flags. So each gets different advice.

/**
 * The advice that a node sends to a client that gave no secret. The advice suits only the CLI, so the client
 * library finds these exact words and replaces them. They must therefore be the same in every release.
 */
export const COMMAND_SECRET_ADVICE = "give it with --secret-file or RINGHOLD_SECRET";
const PROGRAM_SECRET_ADVICE = "give it in the option secret, or in the URL as ringhold://:SECRET@host";

/** Appended to the error message of `connect` when no node is listening at any of the given addresses. */
export const START_ADVICE = ": check the address, or start a local cluster with `npx ringhold cluster start`";

/** Adapts a node's refusal for applications: advises the `secret` option instead of `--secret-file`. */
export function adviceForProgram(reason: string): string {
  return reason.replace(COMMAND_SECRET_ADVICE, PROGRAM_SECRET_ADVICE);
}

/**
 * Adapts an error message of `connect` for the CLI. The result names `--secret-file` instead of the `secret`
 * option. It omits {@link START_ADVICE}, because the CLI prints its own advice on starting a cluster.
 */
export function adviceForCommand(message: string): string {
  return message.replaceAll(PROGRAM_SECRET_ADVICE, COMMAND_SECRET_ADVICE).replace(START_ADVICE, "");
}

/** The refusal of a node or client that is older than the previous release. */
export function tooOld(name: string, role: "client" | "node"): string {
  const remedy =
    role === "client"
      ? "Upgrade its package to 0.11.0 or later"
      : "Upgrade through 0.11.0, or stop all nodes and start this release from their snapshots. For a background node, stop its application for 10 s";
  return `Refusing ${name}, which runs Ringhold 0.10.0 or older. ${remedy}`;
}
