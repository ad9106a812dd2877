// Tests in a real browser that the dashboard's figures, events and messages are true.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { afterAll, afterEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { type ClusterReport, SAMPLE_MS } from "../../../src/dashboard/node-and-cluster-reports.ts";
import { type Cache, connect, type EmbeddedNode } from "../../../src/index.ts";
import { userEntry } from "../../../src/server/security/users.ts";
import { startCluster } from "../../../src/testing/index.ts";
import { closeBrowser, degree, hasBrowser, open, setHidden, shows, text } from "../../support/browser.ts";
import { closeDialled, dial, start, startThree, stopNodes } from "../../support/redis-nodes.ts";
import { sampleWith } from "../../unit/dashboard/samples.ts";

const PATIENT = { timeout: 120_000 };
const QUIET_NODE = { logLevel: "silent" } as const;

afterEach(async () => {
  closeDialled();
  await stopNodes();
});
afterAll(closeBrowser);

const addressOf = ({ url }: EmbeddedNode): string => new URL(url).host;
const range = (length: number): readonly number[] => Array.from({ length }, (_, index) => index);

/** Calls `read` 100 times before each of the page's next four polls, and returns its hot keys. */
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

async function search(page: Page, typed: string): Promise<void> {
  await page.fill("#key", typed);
  await page.click("#search");
}

/** Starts four processes, and returns them with their names and addresses. */
async function startFour() {
  // A member that is removed meanwhile would add events.
  const cluster = await startCluster({ nodes: 4, relays: false, node: { memory: "16mb", deadGrace: "10m" } });
  onTestFinished(() => cluster.stop());
  return { cluster, members: (await cluster.connect(PATIENT)).topology().members };
}

const eventsOf = (page: Page): Promise<string[]> => page.locator("#journal span").allTextContents();

describe.runIf(hasBrowser)("The dashboard's namespaces", () => {
  const MARKUP = "<img src=x>:/%{ü}";
  const LONG = "a name that is stored as a digest ".repeat(4);

  test("have a row each that leads to its keys, and are found by name", async () => {
    const node = await start(QUIET_NODE);
    await using cache = await connect(node.url, PATIENT);
    const [acme, app] = [cache.namespace("acme"), cache.view("app:")];
    await acme.setMany(range(60).map((id) => [`user:${id}`, id]));
    await acme.namespace("eu").setMany(range(5).map((id) => [`user:${id}`, id]));
    await app.namespace("a tenant with a long name").set("k".repeat(200), "x".repeat(9_000));
    for (const name of [MARKUP, LONG, ...range(300).map((id) => `t${id}`)])
      await cache.namespace(name).set("one", 1);
    const { page, problems } = await open(addressOf(node));

    await shows(page, "#prefixes li", /^acme~65 keys/);
    await shows(page, "#prefixes li", /^acme › eu~5 keys/);
    expect(await page.locator("#prefixes li").count()).toBe(306);
    expect(await text(page, "#largest li:first-child")).toContain("app:%ns/a tenant with a long name:kkk");
    await page.getByTitle("%ns/acme:", { exact: true }).click();
    await shows(page, "#matches", "65 keys found");
    await page.locator("#prefixes button", { hasText: MARKUP }).click();
    await shows(page, "#matches li", "ü%7D:one");
    for (const [name, found] of [
      ["acme", 65],
      ["eu", 5],
      [LONG, 1],
      [MARKUP, 1],
      ["t29", 1],
    ] as const) {
      await search(page, name);
      await shows(page, "#matches p", new RegExp(`^${found} keys? found`));
    }
    await page.locator("#matches button", { hasText: "t299" }).click();
    await shows(page, "#matches li", "%ns/t299:one");
    expect(await page.locator("img").count()).toBe(0);
    expect(problems).toEqual([]);
  });
});

describe.runIf(hasBrowser)("The dashboard of four nodes", () => {
  test("blames no other node after its own restart, and gives a hidden tab the same events", async () => {
    const { cluster, members } = await startFour();
    const { id, address } = members[0]!;
    const [{ page }, { page: hidden }] = [await open(address), await open(address)];
    for (const each of [page, hidden]) await degree(each, "safe");
    await setHidden(hidden, true);
    await cluster.kill(id);
    await cluster.untilDead(id);

    // The new process lacks its links only for a moment, so its first report with a ring is replayed.
    let round = 0;
    const firstWithRing = async (): Promise<ClusterReport> => {
      const answer = await fetch(`http://${address}/page/cluster?since=${round++}`);
      const report = (await answer.json()) as ClusterReport;
      expect(report.members.filter(({ slotsOwned }) => slotsOwned > 0)).toHaveLength(4);
      return report;
    };
    const [first] = await Promise.all([
      vi.waitFor(firstWithRing, { ...PATIENT, interval: 10 }),
      cluster.restart(id),
    ]);
    const { page: starting } = await open(address, { report: () => first });

    await starting.locator("#nodes tr").nth(3).waitFor();
    const drawn = (await text(starting, "main")) + (await starting.getAttribute("#ring", "aria-label"));
    expect(drawn).not.toMatch(/unreachable|[01] of 3 copies|No copy/);
    await shows(page, "#journal li", `${id} has all its replicas in sync`);
    await setHidden(hidden, false);
    await vi.waitFor(async () => expect(await eventsOf(hidden)).toEqual(await eventsOf(page)), PATIENT);
    expect(await eventsOf(hidden)).toContain(`${id} is dead`);
  });

  test("explains stale, empty and deleted keys of which its own node has no copy", async () => {
    const { cluster, members } = await startFour();
    const cache = await cluster.connect(PATIENT);
    const { id, address } = members[0]!;
    const keys = range(200).map((each) => `key:${each}`);
    const [stale = "", empty = "", deleted = ""] = keys.filter(
      (key) => !cache.locate(key).replicas.includes(id),
    );
    await cache.set(stale, "old", { ttl: 1, staleFor: "1h" });
    await cache.getOrSet(empty, () => undefined, { emptyFor: "1h" });
    await cache.set(deleted, 1);
    await cache.delete(deleted);
    const { page } = await open(address);

    for (const [key, expected] of [
      [stale, /stale: its TTL ended .* Only getOrSet still returns the value/],
      [empty, /empty: a loader found nothing .* remembers that for another/],
      [deleted, /deleted: a client deleted it/],
    ] as const) {
      // A lookup times out on a busy machine.
      await vi.waitFor(async () => {
        await lookUp(page, key);
        await shows(page, "#found dd", key);
        expect(await text(page, "#found")).toMatch(expected);
      }, PATIENT);
      expect(await text(page, "#found")).not.toMatch(/time left|none/);
    }
  });

  test("lists a death once when a node that saw it restarts", async () => {
    const { cluster, members } = await startFour();
    const [own, gone, restarted] = [members[0]!, members[1]!.id, members[2]!.id];
    const { page } = await open(own.address);
    await degree(page, "safe");

    await cluster.kill(gone);
    await cluster.untilDead(gone);
    const reports = async (): Promise<ClusterReport> =>
      (await (await fetch(`http://${own.address}/page/cluster`)).json()) as ClusterReport;
    const deathsOf = ({ events = [] }: ClusterReport) =>
      events.filter(({ member, what }) => member === gone && what === "is dead");
    await vi.waitFor(async () => expect(deathsOf(await reports())[0]?.by).toContain(restarted), PATIENT);
    await cluster.kill(restarted);
    await cluster.untilDead(restarted);
    await cluster.restart(restarted);
    await cluster.untilDead(gone);
    // The restarted node's journal has arrived when the page shows what it wrote later.
    await cluster.restart(gone);
    await cluster.untilSafe();
    await vi.waitFor(async () => {
      const { events = [] } = await reports();
      expect(events.find(({ member, what }) => member === gone && what === "is alive")?.by).toContain(
        restarted,
      );
    }, PATIENT);

    await shows(page, "#journal li", `${gone} is alive`);
    expect((await eventsOf(page)).filter((event) => event === `${gone} is dead`)).toHaveLength(1);
  });
});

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

  test.each([100, 5_000])("shows no hot key when reads go evenly to %i keys", async (count) => {
    const shown = await hotKeysWhileReading((cache, index) =>
      Promise.all(range(10).map((each) => cache.get(`key:${(10 * index + each) % count}`))),
    );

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

  test("gives a key one size, and scrolls to its details when it is tapped on a phone", async () => {
    const node = await start(QUIET_NODE);
    await using cache = await connect(node.url, PATIENT);
    await cache.set("tagged", "x\n".repeat(400), { tags: ["a".repeat(200)], staleFor: "1h", ttl: "1h" });
    await cache.hash("hash").set({ field: "x".repeat(200) });
    const { page, problems } = await open(addressOf(node), { isPhone: true });

    for (const key of ["tagged", "hash"]) {
      const row = page.locator("#largest li", { hasText: key });
      await row.evaluate((item) => item.scrollIntoView({ block: "start" }));
      await row.locator("button").tap();

      await shows(page, "#found dd", key);
      const { y, height } = (await page.locator("#found dl").boundingBox())!;
      expect([y >= 0, y + height <= page.viewportSize()!.height]).toEqual([true, true]);
      expect(await text(page, "#found")).toContain(`${await row.locator("span").innerText()}, `);
    }
    expect(problems).toEqual([]);
  });

  test("draws past memory as a share of the limit that it had then", async () => {
    const node = await start(QUIET_NODE);
    const withHalfFull = (report: ClusterReport): ClusterReport => {
      const samples = [400, 100, 800].map((bytesMax, step) =>
        sampleWith({ atMs: report.nowMs + (step - 3) * SAMPLE_MS, bytes: bytesMax / 2, bytesMax }),
      );
      return { ...report, isWhole: true, nodes: [{ ...report.nodes[0]!, samples }] };
    };

    const { page } = await open(addressOf(node), { report: withHalfFull });

    await shows(page, "figure", "of 800 B");
    const line = await page.locator("figure", { hasText: "Memory" }).locator(".line").getAttribute("d");
    expect(line!.match(/ [\d.]+/g)).toEqual([" 28.5", " 28.5", " 28.5"]);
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
