// `ringhold member remove NAME`: removes a member from a cluster. A live member transfers its slots and
// exits; a dead one is evicted. If at least half of the members are missing, `--force` drops all of those.

import { type Command, Option } from "commander";
import { isInRing } from "../../core/messages/members.ts";
import type { MemberStatus, NodeStatus } from "../../core/status.ts";
import { waitFor } from "../../local/wait.ts";
import { type ConnectionOptions, httpOptions } from "../connection.ts";
import { namesOf, ringCensus } from "../count-unreachable-members.ts";
import { option, withOptions } from "../options.ts";
import { type ClusterView, collectView, ringMembersOf } from "../output/fetch-cluster-status.ts";
import { printMessage, printNote, printResult } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import { changeLine } from "../output/rebalance-progress.ts";
import { withRemovalNote } from "../output/removal-note.ts";
import { renderPlan } from "../output/ring-table.ts";
import type { RemovalPlan } from "../planning/removal-plan.ts";
import { checkPresence, simulate } from "../planning/simulate-ring-change.ts";
import { changingCommand } from "./client-command.ts";

/** How long to wait for failure detection to decide whether an unreachable node is dead or alive. */
const DETECTION_MS_MAX = 30_000;
/** The longest wait for the removal. A leaving node takes longer the more data it has. */
const REMOVAL_MS_MAX = 600_000;
const POLL_MS = 200;

interface RemoveOptions extends ConnectionOptions {
  readonly dryRun?: boolean;
  readonly force?: boolean;
}

export function memberRemoveCommand(): Command {
  const description = "make a live node transfer its slots and exit, or evict a dead one";
  return withOptions(changingCommand("remove <name>", description), [
    option("--dry-run", "only report what would move and what could be lost"),
    // `--force` can empty the cache, so it has no environment variable that could be left set by accident.
    new Option("--force", "if the majority is lost, drop ALL missing members; this can empty the cache"),
  ]).action(remove);
}

async function remove(name: string, options: RemoveOptions): Promise<void> {
  const view = await decidedView(name, options);
  const [{ planRemoval, withShortfall }, { loadHashes }] = await Promise.all([
    import("../planning/removal-plan.ts"),
    import("../../io/hashes.ts"),
  ]);
  // `simulate` throws if this is the only member, because no other node could take its keys.
  const moves = await simulate(view, { verb: "remove", name });
  const plan = withShortfall(planRemoval(view.asked, name, await loadHashes()), moves.shortfall);
  if (options.dryRun) {
    const lines = plan.needsForce
      ? [`${forceWarning(plan)}. Nothing was changed.`]
      : [...renderPlan({ ...moves, shortfall: undefined }), `loss   ${plan.loss}`];
    return printResult(options, { ...summaryOf(plan), ...(plan.needsForce ? {} : { moves }) }, ...lines);
  }
  if (plan.needsForce && !options.force) throw new Error(`Cannot remove ${name}. ${forceWarning(plan)}`);
  if (!plan.needsForce && moves.shortfall !== undefined) printNote(moves.shortfall);
  const done = await send(plan, name, options);
  await withRemovalNote(namesOf(done.removed), () => untilRemoved(done, view.asked, options));
  const text = `removed ${namesOf(done.removed)}: ${done.loss}`;
  printResult(options, summaryOf(done), text);
}

/** Waits until every ring member is known to be either alive or dead, and returns the cluster's status. */
async function decidedView(name: string, options: RemoveOptions): Promise<ClusterView> {
  const isDecided = ({ liveness, isReachable }: MemberStatus) =>
    liveness === (isReachable ? "alive" : "dead");
  let undecided: readonly MemberStatus[] = [];
  return waitFor(
    async () => {
      const { asked, answers } = await collectView(options.server.seeds, httpOptions(options));
      const member = [...answers.values()].find(isRingMember);
      if (member === undefined)
        throw new Error(`No ring member answers: ${asked.id} is not in the ring (${asked.verdict})`);
      const view = { asked: member, answers };
      checkPresence(ringMembersOf(view), name);
      undecided = ringMembersOf(view).filter((each) => !isDecided(each));
      return undecided.length === 0 && view;
    },
    {
      what: "the cluster to decide which members are dead",
      ...{ timeoutMs: DETECTION_MS_MAX, intervalMs: POLL_MS },
      explain: () => `${namesOf(undecided)} cannot be reached reliably; run \`ringhold doctor\``,
    },
  );
}

function isRingMember({ id, members }: NodeStatus): boolean {
  return members.some((member) => member.id === id && isInRing(member.ringState));
}

function forceWarning({ removed, loss }: RemovalPlan): string {
  return `The majority is lost. --force drops ALL missing members (${namesOf(removed)}) and can empty the cache: ${loss}. Use it only if they are down for good: behind a network partition they may still serve calls and grant locks`;
}

function summaryOf({ action, removed, needsForce, loss }: RemovalPlan): object {
  return { action, removed: removed.map(({ id }) => id), needsForce, loss };
}

/** Sends the plan's commands. Returns `plan`, or the eviction plan used instead if `recover` was refused. */
async function send(plan: RemovalPlan, name: string, options: RemoveOptions): Promise<RemovalPlan> {
  const { CommandRefusedError, sendCommand } = await import("../../local/admin-command.ts");
  const { action, removed, via } = plan;
  if (action !== "recover") {
    for (const { id } of removed)
      await sendCommand(via.address, { command: action, member: id, ...httpOptions(options) });
    return plan;
  }
  try {
    await sendCommand(via.address, { command: action, ...httpOptions(options) });
    return plan;
  } catch (error) {
    if (!(error instanceof CommandRefusedError) || error.code !== "ERR_CONFLICT") throw error;
    // The node refused `recover` because it still sees a majority, so evict the member instead. The CLI and
    // the node can disagree: only the CLI counts gracefully stopped members as missing.
    printNote(`${via.id} needs no recovery, so only ${name} is evicted`);
    const loss = "keys whose copies were all on missing nodes are lost";
    const named = removed.filter(({ id }) => id === name);
    return send({ ...plan, action: "evict", removed: named, loss }, name, options);
  }
}

/** Waits until the plan's members have left the ring. Except for an eviction, also waits for rebalancing. */
async function untilRemoved(plan: RemovalPlan, before: NodeStatus, options: RemoveOptions): Promise<void> {
  const isRemoved = ({ id }: MemberStatus) => plan.removed.some((member) => member.id === id);
  const staying = ringCensus(before).survivors.filter((member) => !isRemoved(member));
  const addresses = staying.map(({ address }) => address);
  if (plan.action === "leave" && !options.json) printMessage(`${plan.via.id} is transferring its slots`);
  const progress = new Progress();
  let state = "";
  const isDone = async (): Promise<boolean> => {
    const view = await collectView(addresses, httpOptions(options));
    state = changeLine(view) ?? view.asked.verdict;
    progress.show(() => state);
    const ring = ringMembersOf(view);
    if (ring.length === 0 || ring.some(isRemoved)) return false;
    if (plan.action === "evict") return true;
    const isFilling = ({ liveness, isSettled }: MemberStatus) => liveness !== "dead" && !isSettled;
    return !ring.some(isFilling) && [...view.answers.values()].every(({ isReady }) => isReady);
  };
  await waitFor(isDone, {
    what: `the removal of ${namesOf(plan.removed)}`,
    ...{ timeoutMs: REMOVAL_MS_MAX, intervalMs: POLL_MS },
    explain: () => `${state}; the cluster keeps trying, see \`ringhold status --watch\``,
  }).finally(() => progress.clear());
}
