// Runs the files of cluster/deploy with real tools, as far as that is possible without a container engine.
// Needs root on Linux, and the programs that test/README.md lists.
//
// @module-tag soak

import { execFile } from "node:child_process";
import { chmodSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, onTestFailed, test, vi } from "vitest";
import { HostNetwork } from "../../../../cluster/namespaces.ts";
import { formatAddress } from "../../../../src/base/connection/address.ts";
import { type Cache, connect } from "../../../../src/index.ts";
import { ROOT } from "../../../support/ensure-built.ts";
import { hasProgram } from "../../../support/programs.ts";
import { Examples } from "../../parallel/package/install.ts";
import { Containers } from "./containers.ts";
import { ControlPlane } from "./control-plane.ts";
import { buildImage, type Image } from "./image.ts";
import { Kubelet } from "./kubelet.ts";

const PATIENCE = { timeout: 180_000, interval: 500 };
const KUBERNETES = ["etcd", "kube-apiserver", "kube-controller-manager", "kubectl", "helm"];
const hasAll = async (names: readonly string[]): Promise<boolean> =>
  HostNetwork.obstacle() === undefined &&
  (await Promise.all(names.map((name) => hasProgram(name, ["--help"])))).every(Boolean);
const [HAS_KUBERNETES, HAS_COMPOSE] = [await hasAll(KUBERNETES), await hasAll(["docker-compose"])];
const ENTRIES = Array.from({ length: 500 }, (_, index) => [`key:${index}`, index] as const);

let folder: string;
let image: Image;

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), "ringhold-deploy-"));
  chmodSync(folder, 0o755);
  image = await buildImage(folder);
  return () => rmSync(folder, { recursive: true });
}, 600_000);

function newContainers(options: { readonly isIpv6: boolean }): Containers {
  const containers = new Containers(folder, options);
  onTestFailed(() => console.log(containers.log));
  return containers;
}

/** Connects with a long timeout that is still below the minute after which dead nodes are evicted. */
function connectTo({ pods }: Kubelet, secret: string | undefined): Promise<Cache> {
  const seeds = pods.map(({ ip }) => formatAddress({ host: ip, port: 7400 }));
  return connect({ seeds }, { secret, timeout: 20_000 });
}

async function expectEntries(cache: Cache): Promise<void> {
  expect(await cache.getMany(ENTRIES.map(([key]) => key))).toEqual(ENTRIES.map(([, value]) => value));
}

/** Expects that no write fails during `change`, and that no entry is lost. */
async function underLoad(cache: Cache, change: () => Promise<void>): Promise<void> {
  const failures: string[] = [];
  let isChanging = true;
  const writing = (async () => {
    for (let count = 0; isChanging; count++) {
      await cache.set(`load:${count}`, count).catch((error) => failures.push(String(error)));
      await setTimeout(100);
    }
  })();
  await change().finally(() => {
    isChanging = false;
  });
  await writing;
  expect(failures).toEqual([]);
  await expectEntries(cache);
}

describe.runIf(HAS_KUBERNETES)("Kubernetes", () => {
  let controlPlane: ControlPlane;
  beforeAll(async () => {
    controlPlane = new ControlPlane(mkdtempSync(join(folder, "kubernetes-")));
    await controlPlane.start();
  }, 300_000);
  afterAll(() => controlPlane.stop());

  /** The API server refuses pods in this namespace that violate the strictest Pod Security Standard. */
  async function createNamespace(name: string): Promise<void> {
    const labels = { "pod-security.kubernetes.io/enforce": "restricted" };
    await controlPlane.api("POST", "namespaces", { metadata: { name, labels } });
  }

  async function untilRolledOut(kubelet: Kubelet, [workload, namespace]: readonly string[], count: number) {
    await controlPlane.run("kubectl", "rollout", "status", workload!, "-n", namespace!, "--timeout=3m");
    const readiness = () => kubelet.pods.map(({ isReady }) => isReady);
    await vi.waitFor(() => expect(readiness()).toEqual(Array(count).fill(true)), PATIENCE);
    expect(kubelet.faults).toEqual([]);
  }

  test("The chart's cluster keeps its entries through an upgrade, scaling and a full stop, on IPv6", async () => {
    const namespace = "cache";
    await createNamespace(namespace);
    using containers = newContainers({ isIpv6: true });
    await using kubelet = new Kubelet({ controlPlane, containers, namespace, image });
    const deploy = async (nodes: number, memoryMiB = 128) => {
      const values = `image.repository=ringhold,nodes=${nodes},memoryMiB=${memoryMiB}`;
      const args = ["--install", "ringhold", "cluster/deploy/chart", "-n", namespace, "--set", values];
      await controlPlane.run("helm", "upgrade", ...args);
      await untilRolledOut(kubelet, ["statefulset/ringhold", namespace], nodes);
    };

    await deploy(3, 64);
    const { secret } = await kubelet.secret("ringhold");
    await using cache = await connectTo(kubelet, secret);
    await cache.setMany([...ENTRIES, ["deleted", "old"]]);
    // The first step replaces all pods, because their memory changes.
    for (const nodes of [3, 5, 2, 1]) await underLoad(cache, () => deploy(nodes));
    await cache.delete("deleted");
    await deploy(0);
    // Two of these pods find outdated snapshots on their volumes.
    await deploy(3);

    await using restarted = await connectTo(kubelet, secret);
    await expectEntries(restarted);
    expect(await restarted.get("deleted", { read: "quorum" })).toBeUndefined();
    await vi.waitFor(() => kubelet.pods[0]!.exec("ringhold", "status", "--check"), PATIENCE);
    expect(containers.log).not.toMatch(/raise stopTimeout|"level":50/);
  });

  test.for([
    ["a", "existingSecret=own,redis.enabled=false,persistence.enabled=false,env.RINGHOLD_REPLICAS=2"],
    [
      `1.${"long".repeat(12)}end`,
      "persistence.storageClass=fast,memoryMiB=32768,podSecurityContext.fsGroup=null",
    ],
  ])("The chart's pods are accepted for the release %s with %s", async ([release, values], { task }) => {
    const namespace = `values-${task.id.replaceAll(/\W|_/g, "")}`;
    await createNamespace(namespace);
    const args = ["cluster/deploy/chart", "--set", `image.repository=ringhold,${values}`];

    await controlPlane.run("helm", "lint", "--strict", ...args);
    await controlPlane.run("helm", "install", release!, ...args, "-n", namespace);

    const pods = () => controlPlane.api<{ items: unknown[] }>("GET", `namespaces/${namespace}/pods`);
    await vi.waitFor(async () => expect((await pods()).items).toHaveLength(3), PATIENCE);
  });

  test.for(["ipv4", "ipv6"])(
    "The embedded nodes keep their entries through a rollout and scaling, on %s",
    async (namespace, { onTestFinished }) => {
      const examples = new Examples();
      onTestFinished(() => examples.remove());
      const workdir = await examples.install("express");
      for (const path of [workdir, dirname(workdir)]) chmodSync(path, 0o755);
      const application = {
        ...image,
        command: ["node", "app.js"],
        env: { PATH: process.env.PATH! },
        workdir,
      };
      const secret = "the secret of the application";
      const kubectl = (...args: string[]) => controlPlane.run("kubectl", ...args, "-n", namespace);
      await createNamespace(namespace);
      using containers = newContainers({ isIpv6: namespace === "ipv6" });
      await using kubelet = new Kubelet({ controlPlane, containers, namespace, image: application });
      const change = async (count: number, ...args: string[]) => {
        await kubectl(...args);
        await untilRolledOut(kubelet, ["deployment/app", namespace], count);
      };

      const secrets = [`--from-literal=RINGHOLD_SECRET=${secret}`, "--from-literal=SESSION_SECRET=test"];
      await kubectl("create", "secret", "generic", "app", ...secrets);
      await change(3, "apply", "--validate=strict", "-f", "cluster/deploy/embedded.yaml");
      await using cache = await vi.waitFor(() => connectTo(kubelet, secret), PATIENCE);
      await vi.waitFor(() => cache.setMany(ENTRIES), PATIENCE);

      await underLoad(cache, () => change(3, "rollout", "restart", "deployment/app"));
      await underLoad(cache, () => change(1, "scale", "deployment/app", "--replicas=1"));
    },
  );
});

interface ComposeService {
  readonly environment: Readonly<Record<string, string>>;
  readonly healthcheck: { readonly test: readonly string[] };
  readonly volumes: readonly { readonly source: string; readonly target: string }[];
}

test.runIf(HAS_COMPOSE)(
  "The Compose services become healthy, and serve clients that cannot resolve their names",
  async () => {
    const env = { RINGHOLD_SECRET: "the secret of the services" };
    const args = ["-f", "cluster/deploy/compose.yaml", "config", "--format", "json"];
    const options = { cwd: ROOT, env: { ...env, PATH: process.env.PATH } };
    const { stdout } = await promisify(execFile)("docker-compose", args, options);
    const services = Object.entries(JSON.parse(stdout).services as Record<string, ComposeService>);
    using containers = newContainers({ isIpv6: false });

    const started = services.map(([name, { environment, volumes, healthcheck }]) => {
      const mounts = Object.fromEntries(volumes.map(({ source, target }) => [target, source]));
      const container = containers.start({ image, env: environment, volumes: mounts });
      return { ...container, name, check: () => container.exec(...healthcheck.test.slice(1)) };
    });
    await expect(started[0]!.check()).rejects.toThrow();
    containers.setNames(started.map(({ ip, name }) => [ip, name]));
    for (const { check } of started) await vi.waitFor(check, { ...PATIENCE, interval: 2_000 });
    // The nodes keep their connections, but new processes can no longer resolve pod names, as on the host.
    containers.setNames([]);
    const ringhold = (ip: string, ...words: string[]) =>
      started[0]!.exec("ringhold", ...words, "--server", ip, "--timeout", "20s");
    await ringhold(started[1]!.ip, "set", "greeting", "hello");

    expect(await ringhold(started[2]!.ip, "get", "greeting")).toMatch(/^hello/);
    for (const each of started) each.process.kill("SIGTERM");
    expect(await Promise.all(started.map(({ exited }) => exited))).toEqual([0, 0, 0]);
  },
);
