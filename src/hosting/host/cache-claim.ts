// Decides which processes a local cache serves, and refuses one that could mean another cache of the machine.
//
// Processes in another folder, with another temp folder or of another user cannot reach each other's host. So
// while a host has users, it listens on machine-wide sockets that are named after what it serves. A host
// takes its names before it looks for a rival's, so of two that start together at least one finds the other.
//
// A socket ends with its host, but the host's users may still hold locks. So a file names them too.

import { unlessMissing } from "../../io/os/system-files.ts";
import { canonicalPath } from "../channel/canonical-path.ts";
import { isDeployed } from "../channel/environments.ts";
import type { ErrorReport, HostPlan } from "../channel/host-messages.ts";
import { MeetingPoint } from "../channel/meeting-point.ts";
import { type Platform, rendezvousFolder } from "../channel/shared-temp-folder.ts";
import { hasUnclaimedRival } from "./unclaimed-rivals.ts";
import { recordUsers, usedCacheIn } from "./user-record.ts";

/** For systems without named sockets. On macOS, a terminal and a cron job have different temp folders. */
const MACHINE_TEMP = "/tmp";

export class CacheClaim {
  /** As in the plan. A cache without an environment takes that of its first user that has one. */
  environment: string | undefined;
  /** The cluster of an earlier host whose users were still running when this one took the name. */
  survivedCluster: string | undefined;
  readonly #plan: HostPlan;
  readonly #secret: string | undefined;
  readonly #system: Platform | undefined;
  readonly #held = new Map<string, MeetingPoint>();
  #queue: Promise<unknown> = Promise.resolve();

  constructor(plan: HostPlan, secret: string | undefined, system: Platform | undefined) {
    this.environment = plan.environment;
    this.#plan = plan;
    this.#secret = secret;
    this.#system = system;
  }

  /** Resolves to `undefined` if a process with this NODE_ENV may use the cache, and otherwise to why not. */
  admit(wanted = ""): Promise<"taken" | ErrorReport | undefined> {
    return this.#inTurn(async () => {
      if (this.environment === undefined) return undefined;
      const environment = this.environment || wanted;
      if (wanted !== "" && wanted !== environment) return "taken";
      if (!(await this.#maybeClaim(environment))) return doubtOf(this.#plan, environment);
      this.environment = environment;
      return undefined;
    });
  }

  /** Notes the processes that use the cache, for whose lifetime its name outlasts this host. */
  record(pids: readonly number[], clusterId: string): void {
    const own = this.environment === undefined ? "" : namesOf(this.#plan, this.environment).own;
    if (this.#held.has(own)) recordUsers(() => this.#folderOf(own), pids, { clusterId, home: this.#home() });
  }

  /** Gives up all names, so that an application can start in a new folder once it has stopped in the old. */
  release(): void {
    void this.#inTurn(async () => this.#drop([...this.#held.keys()]));
  }

  #inTurn<T>(action: () => Promise<T>): Promise<T> {
    const result = this.#queue.then(action);
    this.#queue = result;
    return result;
  }

  async #maybeClaim(environment: string): Promise<boolean> {
    const { own, common, rivals } = namesOf(this.#plan, environment);
    const earlier = [...this.#held.keys()];
    if (!(await this.#maybeHold(own))) return false;
    // If another host has this name, a later call takes it over.
    await this.#maybeHold(common);
    if (earlier.includes(own)) return true;
    const used = usedCacheIn(() => this.#folderOf(own));
    this.survivedCluster = used?.clusterId;
    // Only Linux tells a user from a later process with its PID. Elsewhere the survivor is refused instead.
    const hasRival =
      (used !== undefined && used.home !== this.#home() && process.platform === "linux") ||
      (await Promise.all(rivals.map((name) => this.#isRivals(name)))).includes(true) ||
      (await hasUnclaimedRival({ ...this.#plan, environment }, this.#secret));
    this.#drop(hasRival ? [own, common] : earlier);
    return !hasRival;
  }

  /** A system that allows no such socket counts as having no rival. */
  async #maybeHold(name: string): Promise<boolean> {
    if (this.#held.has(name)) return true;
    const point = this.#pointOf(name);
    const isHeld = await point.maybeClaim((channel) => channel.close()).catch(() => true);
    if (isHeld) this.#held.set(name, point);
    return isHeld;
  }

  async #isRivals(name: string): Promise<boolean> {
    return !this.#held.has(name) && (await this.#pointOf(name).hasHost());
  }

  #drop(names: readonly string[]): void {
    for (const name of names) {
      this.#held.get(name)?.release();
      this.#held.delete(name);
    }
  }

  #home(): string {
    return unlessMissing(() => canonicalPath(rendezvousFolder(this.#plan.application, this.#system))) ?? "";
  }

  #folderOf(name: string): string {
    const temp = process.platform === "win32" ? undefined : MACHINE_TEMP;
    return rendezvousFolder(`local cache ${name}`, this.#system, temp);
  }

  #pointOf(name: string): MeetingPoint {
    return new MeetingPoint({ topic: `local cache ${name}`, places: [] }, this.#system, MACHINE_TEMP);
  }
}

/** Returns a name that only one cache may hold, one that similar caches share, and those of its rivals. */
function namesOf(
  { application, packageName }: HostPlan,
  environment: string,
): { own: string; common: string; rivals: string[] } {
  const narrow = JSON.stringify([packageName, application]);
  const wide = packageName === undefined ? narrow : JSON.stringify([packageName]);
  if (environment === "")
    return { own: `${narrow} unset`, common: `${wide} unset`, rivals: [`${narrow} set`, `${wide} set`] };
  const scope = isDeployed(environment) ? wide : narrow;
  return { own: `${scope} in ${environment}`, common: `${scope} set`, rivals: [`${scope} unset`] };
}

function doubtOf({ application, packageName }: HostPlan, environment: string): ErrorReport {
  const owner = packageName === "" ? "a package without a name" : (packageName ?? application);
  const message =
    `Another local cache of ${owner} runs on this machine, and would share no keys or locks with one for ` +
    `${application} (NODE_ENV=${environment}). To share one, give all processes the same RINGHOLD_CLUSTER, ` +
    "NODE_ENV, TMPDIR and user. To keep them apart, give each application its own RINGHOLD_CLUSTER";
  return { code: "ERR_INVALID_OPTION", message, details: { option: "cluster" } };
}
