// Tests the dashboard at `/` in a real browser.
//
// @module-tag soak

import { writeFileSync } from "node:fs";
import { afterAll, afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import type { MemberId } from "../../../src/base/ids.ts";
import type { ClusterReport } from "../../../src/dashboard/node-and-cluster-reports.ts";
import { connect } from "../../../src/index.ts";
import { closeBrowser, degree, hasBrowser, open, shows, text } from "../../support/browser.ts";
import { ClusterFolder } from "../../support/cluster-command.ts";

const MARKUP = "<img src=x onerror=document.title='taken'><script>document.title='taken'</script>";

let folder: ClusterFolder;

afterAll(closeBrowser);
beforeEach(() => {
  folder = new ClusterFolder();
});
afterEach(() => folder.remove());

/** Expands a cluster report to a thousand members, of which the last is dead. */
function asThousand(report: ClusterReport): ClusterReport {
  const [member] = report.members;
  const members = Array.from({ length: 1000 }, (_, index) => {
    const liveness = index === 999 ? "dead" : "alive";
    return { ...member!, id: `n${index}` as MemberId, liveness, isSettled: true } as const;
  });
  return { ...report, members };
}

describe.runIf(hasBrowser)("The page", () => {
  test("shows a node that is killed and one that is added, and keys as text", async () => {
    await folder.run("start", "--nodes", "5", "--port", "0", "--memory", "16mb", "--detach");
    const [first] = folder.nodes();
    const { page, problems } = await open(first!.address);
    await degree(page, "safe");
    const cache = await connect(`ringhold://${first!.address}`, { timeout: 30_000 });
    await cache.set(MARKUP, { [MARKUP]: MARKUP }, { tags: [MARKUP] });
    await cache.close();

    await page.fill("#key", MARKUP);
    await page.keyboard.press("Enter");
    await page.locator("#found pre").waitFor();
    expect(await text(page, "#found")).toContain(MARKUP);
    expect(JSON.parse(await text(page, "#found pre"))).toEqual({ [MARKUP]: MARKUP });
    await page.fill("#key", "<img");
    await page.click("#search");
    await page.locator("#matches button").click();
    await page.locator("#found pre").waitFor();
    expect(await page.locator("#matches li").allInnerTexts()).toEqual(["<img src=x one…aken'</script>"]);
    expect(await page.getAttribute("#matches button", "title")).toBe(MARKUP);
    expect(await page.locator("img").count()).toBe(0);
    expect(await page.title()).toMatch(/^SAFE/);

    await folder.run("kill", "node-3");
    await degree(page, "degraded");
    await page.locator("#journal li", { hasText: "node-3 is dead" }).waitFor();
    await page.locator("#sentence", { hasText: "node-3 is dead" }).waitFor();

    const added = folder.run("add");
    await page.locator("#nodes tr", { hasText: "node-6" }).waitFor();
    await added;
    await degree(page, "safe");
    await page.locator("#nodes tr", { hasText: "node-6" }).locator("td", { hasText: "active" }).waitFor();
    expect(problems).toEqual([]);
  });

  test("tells the truth when three of five nodes are killed, and follows the recovery", async () => {
    await folder.run("start", "--nodes", "5", "--port", "0", "--memory", "16mb", "--detach");
    const cluster = folder.open();
    // Use the second survivor, which discards its own state and joins the new cluster instead of founding it.
    const { address } = cluster.nodes()[1]!;
    const { page, problems } = await open(address);
    const metrics = async () => await (await fetch(`http://${address}/metrics`)).text();
    await using cache = await connect(`ringhold://${address}`, { timeout: 30_000 });
    await Promise.all(Array.from({ length: 300 }, (_, index) => cache.set(`user:${index}`, index)));
    await degree(page, "safe");
    await shows(page, "#contents", "About 300 keys");
    await shows(page, "#nodes td", address);
    await shows(page, "#advice", "If one process fails");
    expect(await page.locator("figure:has(.axis time)").count()).toBe(await page.locator("figure").count());
    expect(await metrics()).toContain("\nringhold_slots_unavailable 0\n");

    await Promise.all(["node-3", "node-4", "node-5"].map((name) => cluster.kill(name)));
    await degree(page, "unavailable");
    await shows(page, "#sentence", /^UNAVAILABLE: writes.* fail for all keys.*node-3, node-4, node-5\)$/);
    await shows(page, "#advice", "Next, the cache continues when");
    await shows(page, "#ring-note", /^0 of 16,384 slots/);
    await shows(page, "#journal li", "node-2 sees an outage");
    expect(await metrics()).toContain("\nringhold_slots_unavailable 16384\n");
    // Writes to a key with two surviving replicas succeed until the survivors' membership lease expires.
    const refused = () => expect(cache.set("refused", 1, { timeout: 2_000 })).rejects.toThrow();
    await vi.waitFor(refused, { timeout: 30_000 });
    await shows(page, "figure[data-fault]", "Failed calls");

    await Promise.all([cluster.add(), cluster.add(), cluster.add()]);
    await degree(page, "safe");
    await shows(page, "#journal li", "founded a new cluster with no keys");
    await shows(page, "#journal li", "discarded its data");
    await shows(page, "#journal li", "node-2 sees the outage end");
    await shows(page, "#contents", "About 0 keys");
    await cache.set("user:new", 1);
    await cluster.untilSafe();
    await page.fill("#key", "user:");
    await page.click("#search");
    await shows(page, "#matches", "found");
    expect(await page.locator("#matches li").allInnerTexts()).toEqual(["user:new"]);
    expect(problems).toEqual([]);
  });

  test("the dashboard points to other nodes when its own node is gone", async () => {
    await folder.run("start", "--nodes", "2", "--port", "0", "--memory", "16mb", "--detach");
    const [first, second] = folder.nodes();
    const { page } = await open(first!.address);
    await page.locator("#nodes tr", { hasText: "node-2" }).waitFor();

    await folder.run("kill", "node-1");
    await degree(page, "silent");
    expect(await page.getAttribute("#ring", "aria-label")).toBe("Unknown");

    await page.locator("#advice a", { hasText: "node-2" }).click();
    await page.waitForURL(`http://${second!.address}/`);
    // In a two-node cluster, the surviving node continues alone after a few seconds.
    await degree(page, "unsafe");
  });

  test("the dashboard lists 100 of 1,000 nodes, including the dead and the selected one", async () => {
    await folder.run("start", "--nodes", "2", "--port", "0", "--memory", "16mb", "--detach");
    const [first] = folder.nodes();
    const { page, problems } = await open(first!.address, { report: asThousand });
    await page.locator("#nodes tr").first().waitFor();

    expect(await page.locator("#nodes tr").count()).toBe(100);
    expect(await text(page, "#nodes tr:first-child")).toMatch(/n999\s+dead/);
    expect(await text(page, "#nodes-left")).toMatch(/^900 more/);
    await page.selectOption("#chosen", "n500");
    expect(await text(page, "#nodes tr[data-chosen]")).toContain("n500");
    expect(problems).toEqual([]);
  });

  test("shows every figure of a node on a phone, and a key's control characters as text", async () => {
    await folder.run("start", "--nodes", "1", "--port", "0", "--memory", "16mb", "--detach");
    const { address } = folder.nodes()[0]!;
    const [key, shown] = ["a\nb\u202e\u200f", String.raw`a\u000ab\u202e\u200f`];
    await using cache = await connect(`ringhold://${address}`, { timeout: 30_000 });
    await cache.set(key, 1, { tags: [key] });
    const { page, problems } = await open(address, {
      isPhone: true,
      report: (told) => ({ ...told, nodes: told.nodes.map((node) => ({ ...node, largest: [[key, 1]] })) }),
    });

    await page.click("#search");
    await page.locator("#matches button").click();
    await page.locator("#found pre").waitFor();
    await page.locator("#largest code").waitFor();

    expect(await page.locator("#matches code, #largest code").allTextContents()).toEqual([shown, shown]);
    expect((await text(page, "#found")).split(shown)).toHaveLength(3);
    for (const cell of await page.locator("#nodes td").all()) {
      const { x, width } = (await cell.boundingBox())!;
      expect(x + width).toBeLessThan(360);
    }
    expect(problems).toEqual([]);
  });

  test("is for those who have the secret", async () => {
    const secret = "a secret of sixteen or more bytes";
    const file = `${folder.state}.secret`;
    writeFileSync(file, secret, { mode: 0o600 });
    const nodes = ["--nodes", "2", "--port", "0", "--memory", "16mb"];
    await folder.run("start", ...nodes, "--secret-file", file, "--detach");
    const [first] = folder.nodes();

    await expect(open(first!.address)).rejects.toThrow("ERR_INVALID_AUTH_CREDENTIALS");
    const { page, problems } = await open(first!.address, {
      login: { username: "default", password: secret },
    });
    await degree(page, "fragile");
    expect(problems).toEqual([]);
  });
});
