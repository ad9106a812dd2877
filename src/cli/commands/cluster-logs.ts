// `ringhold cluster logs`: prints the logs of a local cluster as readable lines, merged by time. They outlast
// the cluster, so it need not run.

import { once } from "node:events";
import { escapeControls } from "../../base/text/escape-controls.ts";
import type { Paint } from "../../base/text/text-table.ts";
import { nextTurn, sleep } from "../../io/time/real-timers.ts";
import { type LogLine, LogReader } from "../../local/log-reader.ts";
import { checkNotElsewhere } from "../../local/orphans.ts";
import { LocalClusterError, StateDirectory } from "../../local/state-directory.ts";
import { paintFor } from "../output/output.ts";
import { untilInterrupted } from "../process/signals.ts";

const POLL_MS = 200;
/** Between two writes of this size, Ctrl-C and a closed pipe are noticed. */
const BATCH_LENGTH = 16 * 1024;

/** By pino's number. */
const LEVELS: Readonly<Record<string, readonly [word: string, look: Parameters<Paint>[0]]>> = {
  20: ["debug", "dim"],
  30: ["info", "green"],
  40: ["warn", "yellow"],
  50: ["error", "red"],
  60: ["fatal", "red"],
};

export interface LogsOptions {
  readonly state: string;
  readonly follow?: boolean;
  readonly json?: boolean;
}

export async function showLogs(
  name: string | undefined,
  { state, follow, json }: LogsOptions,
): Promise<void> {
  const directory = new StateDirectory(state);
  checkName(directory, name);
  const reader = new LogReader(directory);
  const paint = paintFor(process.stdout);
  const printNew = async (signal?: AbortSignal): Promise<void> => {
    const names = name === undefined ? directory.loggedNodes() : [name];
    const width = Math.max(...names.map(({ length }) => length));
    let batch = "";
    for (const line of reader.read(names, { isLast: !follow })) {
      batch += `${json ? jsonOf(line) : textOf({ ...line, node: line.node.padEnd(width) }, paint)}\n`;
      if (batch.length < BATCH_LENGTH) continue;
      await write(batch);
      batch = "";
      if (signal?.aborted) return;
    }
    if (batch !== "") await write(batch);
  };
  if (!follow) return printNew();
  await untilInterrupted(async (signal) => {
    for (; !signal.aborted; await sleep(POLL_MS, signal)) await printNew(signal);
  });
}

function checkName(directory: StateDirectory, name: string | undefined): void {
  const names = directory.loggedNodes();
  if (names.length === 0) {
    checkNotElsewhere(directory.path);
    directory.readOrThrow();
  }
  if (name === undefined || names.includes(name)) return;
  throw new LocalClusterError(`There is no log of ${name} in ${directory.path}: it has ${names.join(", ")}`);
}

async function write(text: string): Promise<void> {
  await (process.stdout.write(text) ? nextTurn() : once(process.stdout, "drain"));
}

function jsonOf({ node, fields }: LogLine): string {
  return escapeControls(JSON.stringify({ ...fields, node }));
}

/** Formats a line as `2027-01-04 14:38:42.823 node-3 warn  message  name=value`, in local time. */
function textOf({ node, atMs, fields }: LogLine, paint: Paint): string {
  const { level, time: _time, node: _node, msg = "", ...facts } = fields;
  const [word, look] = LEVELS[`${level}`] ?? ["", "dim"];
  const localMs = atMs - 60_000 * new Date(atMs).getTimezoneOffset();
  const time = atMs === 0 ? "" : new Date(localMs).toISOString().slice(0, -1).replace("T", " ");
  const pairs = Object.entries(facts).map(([name, value]) => {
    const isPlain = typeof value === "string" && /^[^\s"=]+$/.test(value);
    return `${name}=${isPlain ? value : JSON.stringify(value)}`;
  });
  const text = escapeControls([msg, pairs.join(" ")].join("  ").trimEnd());
  return `${paint("dim", time.padEnd(23))} ${node} ${paint(look, word.padEnd(5))} ${text}`;
}
