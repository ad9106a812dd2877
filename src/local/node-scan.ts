// Finds this user's local cluster nodes among the processes, for when no `cluster.json` leads to them: it may
// belong to another project, or `git clean` may have deleted it. A node's stderr is its log, which names the
// state directory even after that is gone. This needs Linux's /proc; elsewhere no node is found.

import { readFileSync, readlinkSync, statSync } from "node:fs";
import { compareNames } from "../base/text/name-order.ts";
import { identifyProcess, type ProcessIdentity } from "../io/os/os-process.ts";
import { processIds, unlessMissing } from "../io/os/system-files.ts";

const LOG_FILE = /^(.+)\/logs\/(node-\d+)\.log(?: \(deleted\))?$/s;

export interface ScannedNode {
  readonly name: string;
  readonly address: string;
  readonly stateDirectory: string;
  readonly process: ProcessIdentity;
  /** The process's command line. */
  readonly words: readonly string[];
}

/** Returns the nodes that share this process's network, ordered by their number. */
export function scanNodes(): ScannedNode[] {
  return processIds()
    .flatMap((pid) => unlessMissing(() => nodeWith(pid)) ?? [])
    .sort((a, b) => compareNames(a.name, b.name));
}

/** Returns the value that follows `flag` in the node's command line. */
export function flagOf({ words }: Pick<ScannedNode, "words">, flag: string): string | undefined {
  return words.find((_, index) => words[index - 1] === flag);
}

function nodeWith(pid: number): ScannedNode | undefined {
  const [, stateDirectory, name] = LOG_FILE.exec(readlinkSync(`/proc/${pid}/fd/2`)) ?? [];
  if (stateDirectory === undefined || name === undefined) return undefined;
  // Root can see the nodes of every user and container.
  const isOwn = statSync(`/proc/${pid}`).uid === process.getuid?.();
  const isNear = ["net", "mnt"].every(
    (kind) => readlinkSync(`/proc/${pid}/ns/${kind}`) === readlinkSync(`/proc/self/ns/${kind}`),
  );
  const words = readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0");
  const [address, identity] = [flagOf({ words }, "--listen"), identifyProcess(pid)];
  if (!isOwn || !isNear || !words.join(" ").includes(` node --name ${name} `)) return undefined;
  return address && identity ? { name, address, stateDirectory, process: identity, words } : undefined;
}
