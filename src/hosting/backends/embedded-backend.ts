// The backend of `createCache` when RINGHOLD_JOIN is set: this machine's node, which joins those seeds. It
// runs in a host (node-host.ts), or else in this process.

import { resolve } from "node:path";
import { CacheError } from "../../base/errors.ts";
import { pemText } from "../../io/security/pem.ts";
import { until } from "../../server/async-helpers.ts";
import {
  type NodeOptions,
  PROBATION_MS_DEFAULT,
  type ResolvedNodeOptions,
  resolveNodeOptions,
} from "../../server/options.ts";
import { isTlsFiles } from "../../server/security/tls.ts";
import {
  type Backend,
  type BackendPlan,
  nodeClientOptions,
  ownClientOptions,
  START_MS_MAX,
} from "../backend.ts";
import { applicationOf } from "../channel/application-identity.ts";
import { absolutePath } from "../channel/canonical-path.ts";
import { environmentOf } from "../channel/environments.ts";
import { credentialsOf } from "../channel/host-keys.ts";
import { ApplicationLog } from "../user/application-log.ts";
import { warnOfFallback } from "../user/background-process.ts";
import { HostAttachment } from "../user/host-attachment.ts";
import type { NoHost } from "../user/host-session.ts";
import { stopOnSignals } from "../user/stop-on-signals.ts";
import { warn } from "../warn.ts";
import { placesOf } from "./listen-address-discovery.ts";

/** How long `createCache` waits for its node to join. Forming a new cluster through DNS takes 5 s. */
const READY_TIMEOUT_MS_DEFAULT = 10_000;
/** By default the wait is extended by this much while the node copies data, up to a minute in all. */
const EXTENSION_MS = 2_000;
const EXTENSIONS_MAX = 25;
/** The longest delay of a timer. */
const FOREVER_MS = 2 ** 31 - 1;

const NO_HOST: Readonly<Record<NoHost, string>> = {
  taken: "it serves another process",
  refused: "the one at this address has another secret",
};

interface MemberPlan extends BackendPlan {
  readonly resolved: ResolvedNodeOptions;
  /** This machine's listed addresses, followed by one with any free port. */
  readonly places: readonly NodeOptions[];
  readonly waitMs: number;
  readonly extensionsMax: number;
}

/**
 * Finds or starts the node, and resolves once it has joined the cluster or `readyTimeout` has passed. After a
 * timeout, the node keeps trying to join.
 *
 * @throws {CacheError} ERR_INVALID_OPTION; ERR_UNAUTHORIZED or ERR_PROTOCOL when every seed refuses the node
 */
export async function openEmbeddedBackend(given: BackendPlan): Promise<Backend> {
  const node = { readyTimeout: READY_TIMEOUT_MS_DEFAULT, probation: PROBATION_MS_DEFAULT, ...given.node };
  const resolved = resolveNodeOptions(node);
  const waitMs = given.waits ? Math.ceil(resolved.readyTimeoutMs) || FOREVER_MS : 0;
  const extensionsMax = given.waits && given.node.readyTimeout === undefined ? EXTENSIONS_MAX : 0;
  const plan = { ...given, node, resolved, waitMs, extensionsMax, places: await placesOf(node, resolved) };
  // `onEvent` is called synchronously with each of the node's events, so it cannot cross to another process.
  const isInProcess = given.isInProcess || node.onEvent !== undefined;
  return (isInProcess ? undefined : await maybeUseHosts(plan)) ?? startInProcess(plan);
}

/** Resolves to `undefined` if this process can have no host. */
async function maybeUseHosts(plan: MemberPlan): Promise<Backend | undefined> {
  const { node, resolved, client, waitMs } = plan;
  const credentials = credentialsOf(node);
  const hosts = await attachToHosts(plan);
  const [own] = hosts;
  if (own === undefined) return undefined;
  const release = async (): Promise<void> => void (await Promise.all(hosts.map((host) => host.leave())));
  const problem = await own.waitUntil("ready", waitMs);
  if (isMisconfigured(problem)) {
    await release();
    throw problem;
  }
  await waitWhileCopying(plan.extensionsMax, {
    copiedBytes: () => own.latest?.copiedBytes ?? 0,
    untilReady: (ms) => own.waitUntil("ready", ms),
  });
  // Other seeds may belong to another cluster, so they are used only if the node's address can change.
  const address = own.latest?.address;
  const isFixed = plan.places.some(({ listen, advertise = listen }) => advertise === address);
  const seeds = [...(address === undefined ? [] : [address]), ...(isFixed ? [] : resolved.seeds)];
  return {
    client: nodeClientOptions({ url: seeds.join(), zone: resolved.zone, credentials }, client),
    release,
  };
}

/**
 * If several addresses of this machine are listed, the first processes get a node each. Later ones use all
 * those nodes, so that none stops in a reload.
 */
async function attachToHosts(plan: MemberPlan): Promise<readonly HostAttachment[]> {
  const listed = plan.places.slice(0, -1);
  const taken: NodeOptions[] = [];
  for (const place of listed.length > 1 ? listed : []) {
    const host = await attach(plan, [place], true);
    if (host instanceof HostAttachment) return [host];
    if (host === "taken") taken.push(place);
  }
  const choices = taken.length > 0 ? taken : listed.slice(0, 1);
  const hosts = await Promise.all(
    choices.map((place) => attach(plan, [place, ...plan.places.slice(-1)], false)),
  );
  const problems = hosts.flatMap((host) =>
    host instanceof HostAttachment ? [] : [typeof host === "string" ? NO_HOST[host] : host.message],
  );
  if (problems.length === hosts.length) warnOfFallback(problems.join("; "));
  return hosts.filter((host) => host instanceof HostAttachment);
}

async function attach(
  { node, resolved }: MemberPlan,
  places: readonly NodeOptions[],
  isExclusive: boolean,
): Promise<HostAttachment | NoHost | Error> {
  const listen = places[0]?.listen ?? "";
  const application = `${applicationOf(process, node.cluster)} at ${listen}`;
  // Port 0 does not tell the nodes of two clusters apart.
  const topic = `node of ${resolved.cluster} at ${listen} ${listen.endsWith(":0") ? resolved.seeds : ""}`;
  const isTest = environmentOf(process) === undefined;
  const plan = { application, topic, node: portable(node), places, isTest };
  const host = new HostAttachment(plan, { log: new ApplicationLog(node), isExclusive });
  const problem = await host.waitUntil("listening", START_MS_MAX);
  if (problem === undefined) return host;
  await host.leave();
  if (isMisconfigured(problem) && problem.details.systemCode !== "EADDRINUSE") throw problem;
  return problem;
}

/** Waits while a joining node makes progress, so that a deploy does not stop the old instances too early. */
export async function waitWhileCopying(
  extensionsMax: number,
  node: { copiedBytes(): number; untilReady(ms: number): Promise<unknown> },
): Promise<void> {
  for (let count = 0, seenBytes = 0; count < extensionsMax && node.copiedBytes() > seenBytes; count++) {
    seenBytes = node.copiedBytes();
    await node.untilReady(EXTENSION_MS);
  }
}

function isMisconfigured(problem: unknown): problem is CacheError {
  return problem instanceof CacheError && problem.code !== "ERR_UNREACHABLE";
}

/** Returns the options as JSON can carry them to a process with another working directory. */
function portable({ logger: _logger, logLevel: _level, ...options }: NodeOptions): NodeOptions {
  const { data, secretFile, usersFile, tls } = options;
  return {
    ...options,
    data: data && absolutePath(data),
    secretFile: secretFile && resolve(secretFile),
    usersFile: usersFile && resolve(usersFile),
    tls:
      tls &&
      (isTlsFiles(tls)
        ? { certFile: resolve(tls.certFile), keyFile: resolve(tls.keyFile), caFile: resolve(tls.caFile) }
        : { cert: pemText(tls.cert), key: pemText(tls.key), ca: pemText(tls.ca) }),
  };
}

async function startInProcess({ node, places, client, waitMs, extensionsMax }: MemberPlan): Promise<Backend> {
  const { joinCluster } = await import("../node/join-cluster.ts");
  const server = await joinCluster(node, {
    placement: { places, gives: "taken", warn, hosting: { onBusyLoop: warn } },
    formerPeers: [],
    isShared: false,
    signal: waitMs === 0 ? AbortSignal.abort() : AbortSignal.timeout(waitMs),
  });
  void server.ended.then(stopOnSignals(server));
  await waitWhileCopying(extensionsMax, {
    copiedBytes: () => server.status().copied.bytesTotal,
    untilReady: (ms) => until(() => server.status().isReady, ms),
  });
  return { client: ownClientOptions(server, client), release: () => server.stop() };
}
