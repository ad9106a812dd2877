// Tests in a real browser that the dashboard's figures, events and messages are true.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { afterAll, afterEach, describe, expect, onTestFinished, test, vi } from "vitest";
import type { ClusterReport } from "../../../src/dashboard/node-and-cluster-reports.ts";
import { type Cache, connect, type EmbeddedNode } from "../../../src/index.ts";
import { userEntry } from "../../../src/server/security/users.ts";
import { startCluster } from "../../../src/testing/index.ts";
import { closeBrowser, degree, hasBrowser, open, shows, text } from "../../support/browser.ts";
import { closeDialled, dial, start, startThree, stopNodes } from "../../support/redis-nodes.ts";

const PATIENT = { timeout: 120_000 };
const QUIET_NODE = { logLevel: "silent" } as const;

afterEach(async () => {
  closeDialled();
  await stopNodes();
});
afterAll(closeBrowser);

const addressOf = ({ url }: EmbeddedNode): string => new URL(url).host;

/** Makes 100 reads before each of the page's next four polls, and returns the hot keys that it then shows. */
async function hotKeysWhileReading(
  read: (cache: Cache, index: number) => Promise<unknown>,
  change = (report: ClusterReport) => report,
): Promise<readonly (readonly string[])[]> {
  const [node] = await startThree(QUIET_NODE);
  await using cache = await connect(node!.url, PATIENT);
  let index = 0;
  const readSome = async (): Promise<void> => {
    for (let left = 100; left > 0; left--) await read(cache, index++);
  };
  await readSome();
  const shown: string[][] = [];
  const { page, problems } = await open(addressOf(node!), { report: change });
  await degree(page, "safe");
  while (shown.length < 4) {
    await readSome();
    // The page has drawn a report when it asks for the next.
    await page.waitForRequest("**/page/cluster*");
    shown.push(await page.locator("#busiest li").allTextContents());
  }
  expect(problems).toEqual([]);
  return shown;
}

async function lookUp(page: Page, key: string): Promise<void> {
  await page.fill("#key", key);
  await page.keyboard.press("Enter");
}

describe.runIf(hasBrowser)("The dashboard", () => {
  test("keeps the key with half of the reads on top, also when its node's samples come late", async () => {
    const withoutItsSamples = (report: ClusterReport): ClusterReport => ({
      ...report,
      nodes: report.nodes.map((node) => (node.busiest[0]?.[0] === "hot" ? { ...node, samples: [] } : node)),
    });

    const shown = await hotKeysWhileReading(
      (cache, index) => cache.get(index % 2 === 0 ? "hot" : `cold:${index}`),
      withoutItsSamples,
    );

    expect(shown).toEqual(Array(4).fill([expect.stringMatching(/^hot[3-6]\d\.\d %$/)]));
  });

  test("shows no hot key when reads go evenly to 5,000 keys", async () => {
    const shown = await hotKeysWhileReading((cache, index) => cache.get(`key:${index % 5_000}`));

    expect(shown).toEqual(Array(4).fill(["none"]));
  });

  test("shows a dead owner's largest key, and its second death as the newest event", async () => {
    await using cluster = await startCluster({ relays: false, node: { memory: "16mb" } });
    const cache = await cluster.connect(PATIENT);
    await cache.setMany(Array.from({ length: 10 }, (_, id) => [`small:${id}`, id]));
    await cache.set("large", "x".repeat(15_000), { write: "all" });
    const [owner = "", other] = cache.locate("large").replicas;
    const { address } = cache.topology().members.find(({ id }) => id === other)!;
    const { page } = await open(address);
    await shows(page, "#largest li:first-child", "large14.6 KiB");

    await cluster.kill(owner);
    await shows(page, "#journal li", `${owner} is dead`);
    await page
      .locator("#nodes tr", { hasText: owner })
      .locator("[data-title=keys]", { hasText: "–" })
      .waitFor();
    expect(await text(page, "#largest li:first-child code")).toBe("large");

    await cluster.restart(owner);
    await shows(page, "#journal li", `${owner} joined the ring`);
    await cluster.kill(owner);
    const events = page.locator("#journal li", { has: page.locator("b", { hasText: owner }) });
    await vi.waitFor(async () => expect(await events.first().innerText()).toContain("is dead"), PATIENT);
  });

  test("finds a key that is typed as it is printed, and shows its TTL without rounding up", async () => {
    const node = await start(QUIET_NODE);
    await using cache = await connect(node.url, PATIENT);
    await cache.set("a\nb", "two lines", "61.5h");
    const redis = await dial(node);
    for (const line of ["select 2", "set c other"]) await redis.ask(line);
    const { page, problems } = await open(addressOf(node));
    await shows(page, "#largest li:nth-child(2)", "(db 2) c");
    const [first = "", second = ""] = await page.locator("#largest code").allTextContents();

    await lookUp(page, first);
    await shows(page, "#found pre", "two lines");
    expect(await text(page, "#found")).toMatch(/a\\u000ab.*time left\s+2 days 13 h/s);
    await lookUp(page, second);
    await shows(page, "#found pre", "other");
    await page.fill("#key", first.slice(0, -1));
    await page.click("#search");
    await shows(page, "#matches li", first);
    expect(problems).toEqual([]);
  });

  test("tells long keys apart that differ in the middle, and opens one on a click", async () => {
    const node = await start(QUIET_NODE);
    await using cache = await connect(node.url, PATIENT);
    const keyOf = (id: number): string => `page:${"a".repeat(600)}/${id}/${"b".repeat(300)}`;
    for (const id of [1, 2]) await cache.set(keyOf(id), `${id}`.repeat(id));
    const { page, problems } = await open(addressOf(node));

    await page.locator("#largest button", { hasText: "/1/" }).click();

    await shows(page, "#found pre", /^"?1"?$/);
    expect(await text(page, "#found")).toContain(keyOf(1));
    const [label] = await page.locator("#largest button", { hasText: "/2/" }).all();
    expect(await label!.evaluate((button) => button.scrollWidth <= button.clientWidth)).toBe(true);
    expect(problems).toEqual([]);
  });

  test("says that the login is no longer valid when its user is removed", async () => {
    const folder = mkdtempSync(join(tmpdir(), "ringhold-dashboard-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const usersFile = join(folder, "users.json");
    const login = { username: "operator", password: "the secret of the operator" };
    const user = userEntry(login.username, [login.password], { classes: ["admin"], prefixes: [""] });
    writeFileSync(usersFile, JSON.stringify({ users: [user] }));
    const node = await start({ ...QUIET_NODE, secret: "the secret of the cluster", usersFile });
    const { page } = await open(addressOf(node), { login });
    await degree(page, "unsafe");

    writeFileSync(usersFile, JSON.stringify({ users: [] }));

    await degree(page, "silent");
    expect(await text(page, "#verdict")).toMatch(/^Your login is no longer valid\s+Reload the page/);
  });

  test("says at the top how many keys a nearly empty cluster has, and how full it is", async () => {
    const [node] = await startThree(QUIET_NODE);
    await using cache = await connect(node!.url, PATIENT);
    await cache.setMany(
      Array.from({ length: 11 }, (_, id) => [`user:${id}`, id]),
      { write: "all" },
    );

    const { page } = await open(addressOf(node!));

    await shows(
      page,
      "#verdict",
      "About 11 keys. The cache is less than 1 % full. Its capacity is 64.0 MiB.",
    );
    expect(await text(page, "#verdict")).not.toContain("fills first");
  });
});
