// Upgrades released charts on a real API server, whose merge of a container's variables no template shows.
// Needs the programs that test/README.md lists.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeAll, describe, expect, test, vi } from "vitest";
import { hasProgram, run } from "../../../support/programs.ts";
import { ControlPlane, type Helm } from "./control-plane.ts";

const PROGRAMS = ["etcd", "kube-apiserver", "kube-controller-manager", "kubectl", "helm", "helm3"];
const HAS_PROGRAMS = (await Promise.all(PROGRAMS.map((name) => hasProgram(name, ["--help"])))).every(Boolean);
const CHART = "cluster/deploy/chart";
/** The commits of the last chart that lists an overridden variable twice, and of the previous release. */
const RELEASES = { "0.7.0": "7cc8f319", "0.11.0": "89d6914e" };
const OVERRIDES = {
  RINGHOLD_JOIN: "seeds:7400",
  RINGHOLD_DATA: "/data/own",
  RINGHOLD_MEMORY: "200mb",
  RINGHOLD_ZONE: "east",
};

describe.runIf(HAS_PROGRAMS)("helm upgrade", () => {
  let folder: string;
  let controlPlane: ControlPlane;
  let count = 0;

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), "ringhold-chart-"));
    controlPlane = new ControlPlane(folder);
    await controlPlane.start();
    return () => controlPlane.stop().then(() => rmSync(folder, { recursive: true }));
  }, 300_000);

  /** Installs a released chart with `OVERRIDES`, and returns the name of the installation. */
  async function install(helm: Helm, release: keyof typeof RELEASES): Promise<string> {
    const [name, archive] = [`cache${++count}`, join(folder, "chart.tgz")];
    await run("git", ["archive", "--prefix=ringhold/", "-o", archive, `${RELEASES[release]}:${CHART}`]);
    const values = ["--set=image.repository=ringhold", `--set-json=env=${JSON.stringify(OVERRIDES)}`];
    await controlPlane.run(helm, "install", name, archive, ...values);
    return name;
  }

  function upgrade(helm: Helm, name: string, values: string): Promise<unknown> {
    return controlPlane.run(helm, "upgrade", name, CHART, "--reset-then-reuse-values", "--set", values);
  }

  /** As in a container, the last entry of a name wins. */
  async function variablesOf(name: string): Promise<Record<string, unknown>> {
    const output = "--output=jsonpath={.spec.template.spec.containers[0].env}";
    const { stdout } = await controlPlane.run("kubectl", "get", "statefulset", name, output);
    const entries = JSON.parse(stdout) as { name: string; value?: string }[];
    return Object.fromEntries(entries.map((entry) => [entry.name, entry.value]));
  }

  test.for([
    ["0.11.0", "helm3", "helm3"],
    ["0.11.0", "helm3", "helm"],
    ["0.11.0", "helm", "helm"],
  ] as const)("keeps the overrides of chart %s, from %s to %s", async ([release, installer, helm]) => {
    const name = await install(installer, release);

    for (const values of ["nodes=1", "image.tag=next", "cpu=2"]) {
      await upgrade(helm, name, values);
      expect(await variablesOf(name)).toMatchObject(OVERRIDES);
    }
  });

  test.for([
    ["helm3", "env.RINGHOLD_ZONE=west", { RINGHOLD_ZONE: "west" }],
    ["helm", "image.tag=next", OVERRIDES],
  ] as const)(
    "stops %s at %s for a repeated variable, and names a step that works",
    async ([helm, values, expected]) => {
      const name = await install("helm3", "0.7.0");
      const podId = async (): Promise<string> =>
        (await controlPlane.run("kubectl", "get", "pod", `${name}-0`, "-o=jsonpath={.metadata.uid}")).stdout;
      const before = await vi.waitFor(podId, { timeout: 60_000, interval: 500 });

      const refusal = String(await upgrade(helm, name, values).catch(String));
      expect(await variablesOf(name)).toMatchObject(OVERRIDES);
      await controlPlane.run("kubectl", .../`kubectl (.*?)`/.exec(refusal)![1]!.split(" "));
      expect(await podId()).toBe(before);
      await upgrade(helm, name, values);

      expect(await variablesOf(name)).toMatchObject(expected);
    },
  );
});
