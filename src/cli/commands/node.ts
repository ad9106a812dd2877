// `ringhold node`: runs one node in the foreground. Prints one line on stdout when ready, and logs to stderr.
// SIGTERM or SIGINT starts a graceful shutdown, and a second signal forces an immediate exit. With --cores
// this process is a supervisor that runs one node per core.

import { Command, Option } from "commander";
import { UsageError } from "../errors.ts";
import { type NodeFlags, withSharedNodeFlags } from "../node-options.ts";
import { address, addressList, coreCount, integer, option, redisAddress, withOptions } from "../options.ts";

export function nodeCommand(): Command {
  const command = withOptions(new Command("node").description("run one node in the foreground"), [
    option(
      "--name <id>",
      "node id, stable across restarts (default derived from the address: node-127.0.0.1-7400)",
    ),
    option("--listen <host:port>", "address to listen on (default 127.0.0.1:7400)", { parse: address }),
    option("--advertise <host:port>", "address that peers and clients connect to (default as --listen)", {
      parse: address,
    }),
    option("--join <addresses>", "some or all nodes of the cluster to join: HOST:PORT,HOST:PORT", {
      parse: addressList,
    }),
    option("--bootstrap", "start a new cluster at once, even if --join is given"),
    option("--cluster <name>", "the cluster's name (default ringhold)"),
    option("--zone <name>", "failure domain, such as the machine's name"),
    option("--weight <number>", "share of the ring relative to other nodes, 1 to 64 (default 1)", {
      parse: integer(1, 64),
    }),
    option("--redis <host:port>", "accept Redis clients on this address", { parse: redisAddress }),
    option("--redis-cluster", "present the nodes to Redis clients as a Redis Cluster"),
    option("--redis-redirects", "like --redis-cluster, and answer MOVED so that clients follow the ring"),
    option(
      "--redis-unordered",
      "run a Redis connection's commands on different keys concurrently, in any order",
    ),
    option("--secret-file <file>", "file with the cluster's secret (or RINGHOLD_SECRET)"),
    option("--users-file <file>", "file with users and what they may do (`ringhold user` edits it)"),
    option("--tls-cert <file>", "certificate of this node"),
    option("--tls-key <file>", "private key for --tls-cert"),
    option("--tls-ca <file>", "authority that signed the nodes' certificates"),
    option("--data <folder>", "folder for snapshots; the latest is loaded at start"),
    option("--leave-on-stop", "transfer the slots and leave the ring permanently when stopped"),
    option(
      "--cores <count>",
      'run this many nodes, or "all" for one per core, on consecutive ports; --memory is for each node',
      { parse: coreCount },
    ),
  ]);
  return (
    withSharedNodeFlags(command)
      .addOption(option("--json", "print the startup message as JSON"))
      // Used by local clusters: the node exits when the process with this pid does.
      .addOption(new Option("--advertise-redis-port <port>").argParser(integer(1, 65_535)).hideHelp())
      .addOption(new Option("--owner-pid <pid>").argParser(integer(1, 2 ** 31)).hideHelp())
      // Set by `--cores` for its child processes: the node reports to its parent, and stops when that exits.
      .addOption(new Option("--supervised").hideHelp())
      .action(async (flags: NodeFlags) => {
        checkTls(flags);
        if (flags.cores === undefined) await (await import("../process/run-node.ts")).runNode(flags);
        else await (await import("../process/supervisor.ts")).runSupervisor(flags, flags.cores);
      })
  );
}

function checkTls({ tlsCert, tlsKey, tlsCa }: NodeFlags): void {
  const given = [tlsCert, tlsKey, tlsCa].filter((file) => file !== undefined);
  if (given.length === 0 || given.length === 3) return;
  throw new UsageError("--tls-cert, --tls-key and --tls-ca go together: give all or none");
}
