// `ringhold node`: runs one node in the foreground. Prints one line on stdout when ready, and logs to stderr.
// SIGTERM or SIGINT starts a graceful shutdown, and a second signal forces an immediate exit. With --cores
// this process is a supervisor that runs one node per core.

import { Command, Option } from "commander";
import { UsageError } from "../errors.ts";
import { FLAG_OPTIONS, type NodeFlags, nodeFlag } from "../node-options.ts";
import { coreCount, integer, option, withOptions } from "../options.ts";

export function nodeCommand(): Command {
  return withOptions(new Command("node").description("run one node in the foreground"), [
    ...FLAG_OPTIONS.map(nodeFlag),
    option("--tls-cert <file>", "certificate of this node"),
    option("--tls-key <file>", "private key for --tls-cert"),
    option("--tls-ca <file>", "authority that signed the nodes' certificates"),
    option(
      "--cores <count>",
      'run this many nodes, or "all" for one per core, on consecutive ports; --memory is for each node',
      { parse: coreCount },
    ),
    option("--json", "print the startup message as JSON"),
    new Option("--advertise-redis-port <port>").argParser(integer(1, 65_535)).hideHelp(),
    // Used by local clusters: the node exits when the process with this pid does.
    new Option("--owner-pid <pid>").argParser(integer(1, 2 ** 31)).hideHelp(),
    // Set by `--cores` for its child processes: the node reports to its parent, and stops when that exits.
    new Option("--supervised").hideHelp(),
  ]).action(async (flags: NodeFlags) => {
    checkTls(flags);
    if (flags.cores === undefined) await (await import("../process/run-node.ts")).runNode(flags);
    else await (await import("../process/supervisor.ts")).runSupervisor(flags, flags.cores);
  });
}

function checkTls({ tlsCert, tlsKey, tlsCa }: NodeFlags): void {
  const given = [tlsCert, tlsKey, tlsCa].filter((file) => file !== undefined);
  if (given.length === 0 || given.length === 3) return;
  throw new UsageError("--tls-cert, --tls-key and --tls-ca go together: give all or none");
}
