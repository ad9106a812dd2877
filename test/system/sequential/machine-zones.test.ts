// Runs the commands that `ringhold doctor` suggests when replicas share a machine, against a real cluster.

import { expect, onTestFinished, test } from "vitest";
import { type EmbeddedNode, startNode } from "../../../src/index.ts";
import { waitFor } from "../../../src/local/wait.ts";
import { ringhold } from "../../support/run-command.ts";

// Only Linux has more loopback addresses than 127.0.0.1 without configuration.
test.runIf(process.platform === "linux")(
  "doctor's commands make a cluster survive the loss of a machine",
  { tags: "soak" },
  async () => {
    const nodes: EmbeddedNode[] = [];
    onTestFinished(async () => void (await Promise.all(nodes.map((node) => node.stop()))));
    for (const [index, host] of [2, 2, 3, 4].entries()) {
      const join = nodes.map((node) => node.status().address);
      // With one zone per node, replicas are placed as in a cluster without zones.
      nodes.push(await startNode({ listen: `127.0.0.${host}:0`, join, zone: `zone-${index}` }));
    }
    const first = nodes[0]!;
    const doctor = async () => (await ringhold(["doctor", "--for", "1ms", "--server", first.url])).stdout;
    expect(first.status().tolerates).not.toBe("machine");

    const commands = [...(await doctor()).matchAll(/^ +ringhold (member set .* --server .*)$/gm)];
    expect(commands).toHaveLength(4);
    for (const [, command] of commands) expect((await ringhold(command!.split(" "))).code).toBe(0);

    const isDone = () => first.status().members.every(({ zone }) => zone.startsWith("machine."));
    await waitFor(isDone, { what: "the new zones", timeoutMs: 120_000 });
    expect(first.status().tolerates).toBe("machine");
    expect(await doctor()).not.toContain("same machine");
  },
);
