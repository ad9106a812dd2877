// Runs one node until a signal, a `leave` command, the exit of its owner process or a bug stops it.
//
// The first SIGTERM, SIGINT or SIGHUP starts a graceful shutdown; a second signal exits at once with code 1.
// A node of a local cluster ignores Ctrl-C: its owner (the process that started the cluster) gets the same
// SIGINT and stops all nodes.

import { identifyProcess, processState } from "../../io/os-process.ts";
import { clearInterval, setInterval, setTimeout } from "../../io/timers.ts";
import { openServer, type RunningServer } from "../../server/node.ts";
import type { NodeOptions } from "../../server/options.ts";
import { readFile, readSecrets } from "../connection.ts";
import { type NodeFlags, toUsageError } from "../node-options.ts";
import { printJson, printLine, printMessage } from "../output/output.ts";

/** Interval at which a node checks that the process named by `--owner-pid` is still alive. */
const OWNER_CHECK_MS = 500;
/** How long a stopped node waits for its output to be read before it exits. */
const UNREAD_MS_MAX = 1_000;

/**
 * Runs a node, and resolves after its graceful shutdown.
 *
 * @throws {UsageError} for invalid flags; the node's own error if it cannot start or crashes
 */
export async function runNode(flags: NodeFlags): Promise<void> {
  const server = await openServer(nodeOptions(flags)).catch((error: unknown) => {
    throw toUsageError(error, flags.secretFile);
  });
  const forget = [stopOnSignals(server, flags), stopWithOwner(server, flags.ownerPid)];
  server.ready.then(
    () => announce(server, flags.json === true),
    // The node stopped before it was ready; `server.ended` reports the reason.
    () => {},
  );
  const problem = await server.ended;
  for (const off of forget) off();
  // Force an exit later, in case unread stdout or stderr output keeps the process alive.
  setTimeout(() => process.exit(), UNREAD_MS_MAX).unref();
  if (problem !== undefined) throw problem;
}

function nodeOptions(flags: NodeFlags): NodeOptions {
  const { name, listen, advertise, join, bootstrap, cluster, zone, weight } = flags;
  const { memory, replicas, write, read, valueBytesMax, leaveOnStop, logLevel } = flags;
  const { redis, redisCluster, usersFile, deadGrace, data, snapshotEvery } = flags;
  return {
    ...{ name, listen, advertise, join, bootstrap, cluster, zone, weight },
    ...{ memory, replicas, write, read, valueBytesMax, leaveOnStop, logLevel },
    ...{ redis, redisCluster, usersFile, deadGrace, data, snapshotEvery },
    ...secretOptions(flags.secretFile),
    tls: tlsFiles(flags),
  };
}

/** Passes a secret file by name, so that the node can reload it. */
function secretOptions(secretFile: string | undefined): Pick<NodeOptions, "secret" | "secretFile"> {
  const secret = readSecrets(secretFile);
  return secretFile === undefined ? { secret } : { secretFile };
}

function tlsFiles({ tlsCert, tlsKey, tlsCa }: NodeFlags): NodeOptions["tls"] {
  if (tlsCert === undefined || tlsKey === undefined || tlsCa === undefined) return undefined;
  // Fails early, with the flag's name, if a file is unreadable.
  readFile("--tls-cert", tlsCert);
  readFile("--tls-key", tlsKey);
  readFile("--tls-ca", tlsCa);
  return { certFile: tlsCert, keyFile: tlsKey, caFile: tlsCa };
}

function announce(server: RunningServer, isJson: boolean): void {
  const { id, url, redisAddress: redis } = server;
  if (isJson) printJson({ ready: true, id, url, ...(redis === undefined ? {} : { redis }) });
  else printLine(`ready ${id} ${url}${redis === undefined ? "" : ` redis://${redis}`}`);
}

/** Stops the node on a signal. Returns a function that removes the handlers. */
function stopOnSignals(server: RunningServer, { ownerPid, leaveOnStop }: NodeFlags): () => void {
  let isStopping = false;
  const onSignal = (): void => {
    if (isStopping) {
      printMessage("second signal received: exiting immediately");
      process.exit(1);
    }
    isStopping = true;
    if (leaveOnStop)
      printMessage("leaving: transferring slots to the other nodes; a second signal exits immediately");
    server
      .stop()
      .catch((error: unknown) => printMessage(error instanceof Error ? error.message : String(error)));
  };
  const onInterrupt = ownerPid === undefined ? onSignal : () => {};
  process.on("SIGTERM", onSignal).on("SIGHUP", onSignal).on("SIGINT", onInterrupt);
  return () => process.off("SIGTERM", onSignal).off("SIGHUP", onSignal).off("SIGINT", onInterrupt);
}

/** Stops the node when its owner process, if any, exits. Returns a function that cancels the check. */
function stopWithOwner(server: RunningServer, ownerPid: number | undefined): () => void {
  if (ownerPid === undefined) return () => {};
  const owner = identifyProcess(ownerPid);
  const timer = setInterval(() => {
    if (owner !== undefined && processState(owner) !== "gone") return;
    clearInterval(timer);
    // The whole cluster is stopping, so no node can take over its slots: allow only a short graceful stop.
    setTimeout(() => process.exit(0), 2_000).unref();
    server.stop().catch(() => process.exit(1));
  }, OWNER_CHECK_MS);
  timer.unref();
  return () => clearInterval(timer);
}
