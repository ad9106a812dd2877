// Calls the Next.js cache handlers directly, to cover cases that an application rarely triggers.

import { mkdirSync, mkdtempSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { tagsManifest } from "next/dist/server/lib/incremental-cache/tags-manifest.external.js";
import { nodeFs } from "next/dist/server/lib/node-fs-methods.js";
import { connect } from "ringhold";
import { componentCacheHandler, pageCacheHandler } from "ringhold/next";
import { afterAll, describe, expect, onTestFinished, test, vi } from "vitest";

const cache = await connect(process.env.RINGHOLD_URL);
afterAll(() => cache.close());
const closed = await connect(process.env.RINGHOLD_URL);
await closed.close();

const entryOf = (text, tags = []) => ({
  ...{ value: new Blob([text]).stream(), tags, timestamp: Date.now() },
  ...{ stale: 300, revalidate: 900, expire: 3600 },
});
const textOf = (entry) => new Response(entry.value).text();

describe("componentCacheHandler", () => {
  const handler = componentCacheHandler(cache, { prefix: "own-next:" });

  test("waits for an entry that is being made", async () => {
    let finish;
    const stored = handler.set(
      "slow",
      new Promise((resolve) => {
        finish = resolve;
      }),
    );
    const read = handler.get("slow", []);

    finish(entryOf("made"));

    expect(await textOf(await read)).toBe("made");
    await stored;
  });

  test.each([undefined, { expire: 60 }])(
    "removes a tag's entries when its record fails, with %j",
    async (durations) => {
      const failing = Object.assign(cache.view("unrecorded:"), { setMany: () => closed.set("a", 1) });
      const own = componentCacheHandler(failing);
      await own.set("a", Promise.resolve(entryOf("old", ["prices"])));

      await expect(own.updateTags(["prices"], durations)).rejects.toMatchObject({ code: "ERR_CLOSED" });

      expect(await own.get("a", [])).toBeUndefined();
    },
  );

  test("gives each reader a stream of its own, whatever the length of the key", async () => {
    const key = JSON.stringify(["argument".repeat(1000)]);
    await handler.set(key, Promise.resolve(entryOf("text")));

    const [first, second] = [await handler.get(key, []), await handler.get(key, [])];

    expect([await textOf(first), await textOf(second)]).toEqual(["text", "text"]);
  });

  test("ends what was begun before a tag of the route was revalidated, and stored after it", async () => {
    const early = entryOf("old", ["a".repeat(256)]);
    early.timestamp -= 1000;
    await handler.updateTags(["_N_T_/shop"]);
    await handler.set("late", Promise.resolve(early));

    expect(await textOf(await handler.get("late", []))).toBe("old");
    expect(await handler.get("late", ["_N_T_/shop"])).toBeUndefined();
    await handler.updateTags(["a".repeat(256)]);
    expect(await handler.get("late", [])).toBeUndefined();
  });

  test("keeps a revalidation for longer than the client's default ttl", async () => {
    const brief = await connect(process.env.RINGHOLD_URL, { ttl: 50 });
    onTestFinished(() => brief.close());
    const handler = componentCacheHandler(brief, { prefix: "brief-next:" });
    await handler.set("a", Promise.resolve({ ...entryOf("old"), timestamp: Date.now() - 1000 }));

    await handler.updateTags(["_N_T_/brief"]);
    await brief.set("written-later", 1);
    await vi.waitFor(async () => expect(await brief.has("written-later")).toBe(false), 10_000);

    expect(await handler.get("a", ["_N_T_/brief"])).toBeUndefined();
  });

  test("does not revive an expired entry when its tag is then revalidated as stale", async () => {
    await handler.set("twice", Promise.resolve({ ...entryOf("old"), timestamp: Date.now() - 1000 }));

    await handler.updateTags(["_N_T_/twice"]);
    await handler.updateTags(["_N_T_/twice"], { expire: 3600 });

    expect(await handler.get("twice", ["_N_T_/twice"])).toBeUndefined();
  });

  test("ends an entry at once when the clock of the server that revalidates is ahead", async () => {
    await handler.set("skew", Promise.resolve(entryOf("old")));
    const clock = vi.spyOn(performance, "now").mockReturnValue(performance.now() + 60_000);

    await handler.updateTags(["_N_T_/skew"]).finally(() => clock.mockRestore());

    expect(await handler.get("skew", ["_N_T_/skew"])).toBeUndefined();
  });

  test.each([
    { lost: ["tag:_N_T_/prices"], durations: undefined, isOtherKept: true },
    { lost: ["tag:_N_T_/prices"], durations: { expire: 60 }, isOtherKept: true },
    { lost: ["tag:_N_T_/prices", "revalidated"], durations: undefined, isOtherKept: false },
  ])("misses a revalidated entry when $lost is lost", async ({ lost, durations, isOtherKept }) => {
    const view = cache.view(`lost:${lost}${durations}:`);
    const own = componentCacheHandler(view, { prefix: "" });
    await own.set("a", Promise.resolve({ ...entryOf("old"), timestamp: Date.now() - 100 }));
    expect(await own.get("a", ["_N_T_/prices"])).toBeDefined();
    await own.updateTags(["_N_T_/prices"], durations);

    await view.deleteMany(lost);

    expect(await own.get("a", ["_N_T_/prices"])).toBeUndefined();
    expect((await own.get("a", ["_N_T_/never-seen"])) !== undefined).toBe(isOtherKept);
    await own.set("a", Promise.resolve({ ...entryOf("new"), timestamp: Date.now() + 100 }));
    expect(await textOf(await own.get("a", ["_N_T_/prices"]))).toBe("new");
  });

  test("misses a revalidated entry without a record after 10,000 later revalidations", async () => {
    const view = cache.view("overflow:");
    const own = componentCacheHandler(view, { prefix: "" });
    await own.set("a", Promise.resolve({ ...entryOf("old"), timestamp: Date.now() - 100 }));
    await own.updateTags(["_N_T_/prices"]);
    await view.delete("tag:_N_T_/prices");

    for (let round = 0; round < 10; round++)
      await own.updateTags(
        Array.from({ length: 1_000 }, (_, index) => `${round}:${index}`),
        { expire: 60 },
      );

    expect(await view.sortedSet("revalidated").size()).toBe(10_000);
    expect(await own.get("a", ["_N_T_/prices"])).toBeUndefined();
  }, 120_000);

  test("obeys a record without a floor, as release 0.2.0 writes it", async () => {
    await handler.set("released", Promise.resolve({ ...entryOf("old"), timestamp: Date.now() - 2000 }));

    await cache.set("own-next:tag:released", { stale: Date.now() - 1000, expired: Date.now() - 1000 });

    expect(await handler.get("released", ["released"])).toBeUndefined();
  });

  test("takes a tag that is no valid Unicode, and an entry that never expires", async () => {
    const entry = { ...entryOf("text"), timestamp: Date.now() - 1000, expire: 2 ** 50 };
    await handler.set("odd", Promise.resolve(entry));
    expect(await textOf(await handler.get("odd", ["half\ud800"]))).toBe("text");

    await handler.updateTags(["half\ud800"]);

    expect(await handler.get("odd", ["half\ud800"])).toBeUndefined();
  });

  test.each([
    ["café", "caf%C3%A9"],
    ["caf%C3%A9", "caf%C3%A9"],
    ["50% 🎉", "50% %F0%9F%8E%89"],
    ["%E9", "%E9"],
    ["語".repeat(80), "%E8%AA%9E".repeat(80)],
  ])("misses after invalidateTags(%j), which Next.js percent-encodes", async (written, encoded) => {
    await handler.set("encoded", Promise.resolve(entryOf("old", [encoded])));

    await cache.invalidateTags(written);

    expect(await handler.get("encoded", [])).toBeUndefined();
  });

  test.each([65, 1_024, 1_025])("misses after invalidateTags of the last of %i tags", async (length) => {
    const tags = Array.from({ length }, (_, index) => `row-${length}-${index}`);
    await handler.set(`rows-${length}`, Promise.resolve(entryOf("old", tags)));
    expect(await cache.has(`own-next:use:rows-${length}`)).toBe(length <= 1_024);

    await cache.invalidateTags(tags.at(-1));

    expect(await handler.get(`rows-${length}`, [])).toBeUndefined();
  });

  test("expires the tags that Next.js 15 passes as separate arguments", async () => {
    await handler.set("fifteen", Promise.resolve({ ...entryOf("old"), timestamp: Date.now() - 1000 }));

    await handler.expireTags("first", "second");

    expect(await handler.get("fifteen", ["second"])).toBeUndefined();
  });

  test("keeps nothing of a stream that broke", async () => {
    const value = new ReadableStream({ pull: (controller) => controller.error(new Error("broke")) });
    await handler.set("broken", Promise.resolve({ ...entryOf(""), value }));

    expect(await handler.get("broken", [])).toBeUndefined();
  });

  test("finds nothing while the cluster is away, and says that a tag was not revalidated", async () => {
    const away = componentCacheHandler(closed);

    await away.set("a", Promise.resolve(entryOf("text")));
    expect(await away.get("a", [])).toBeUndefined();
    await expect(away.updateTags(["a"])).rejects.toMatchObject({ code: "ERR_CLOSED" });
  });
});

describe("pageCacheHandler", () => {
  const handler = new (pageCacheHandler(cache, { prefix: "own-next:" }))({});

  test("gives back bytes as Buffers, and the lifetime", async () => {
    const value = {
      ...{ kind: "APP_PAGE", html: "<p>", status: 200, headers: { "x-next-cache-tags": "a,b" } },
      ...{ rscData: Buffer.from("data"), segmentData: new Map([["/", Buffer.from("segment")]]) },
    };
    const cacheControl = { revalidate: 60, expire: 600 };

    await handler.set("/page", value, { cacheControl });

    const found = await handler.get("/page", { kind: "APP_PAGE" });
    expect(found).toMatchObject({ value, cacheControl });
    expect(found.value.rscData.toString()).toBe("data");
    await handler.revalidateTag("b");
    expect(await handler.get("/page", { kind: "APP_PAGE" })).toBeNull();
  });

  /** Writes a build with the pages "/static", "/periodic" and "/tagged", and returns a handler for it. */
  function handlerOfBuild(client, deploymentId, { _requestHeaders, tag, ...options } = {}) {
    return new (pageCacheHandler(client, options))({ ...writeBuild(deploymentId, tag), _requestHeaders });
  }

  /** Returns the context that Next.js gives the build's handlers. */
  function writeBuild(deploymentId, tagged = "news") {
    const folder = mkdtempSync(join(import.meta.dirname, "node_modules/.build-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const write = (name, json) => writeFileSync(join(folder, name), JSON.stringify(json));
    mkdirSync(join(folder, "server/pages"), { recursive: true });
    write("BUILD_ID", 1);
    write("required-server-files.json", { config: { deploymentId } });
    write("prerender-manifest.json", {
      routes: { "/periodic": { initialRevalidateSeconds: 3600 } },
      preview: { previewModeId: "token" },
    });
    for (const [page, tag] of Object.entries({ static: "_N_T_/static", periodic: "_N_T_/", tagged }))
      for (const type of ["html", "json", "meta"])
        write(`server/pages/${page}.${type}`, { headers: { "x-next-cache-tags": tag } });
    return { serverDistDir: join(folder, "server"), fs: nodeFs };
  }
  const stateOf = (page) => (!page ? "miss" : page.cacheControl?.revalidate === 1 ? "stale" : "built");
  const statesOf = (handler) =>
    Promise.all(["/static", "/periodic", "/tagged"].map((key) => handler.get(key, PAGES).then(stateOf)));
  const PAGES = { kind: "PAGES" };

  test("keeps the pages of two deploymentIds apart when their BUILD_ID is the same", async () => {
    await handlerOfBuild(cache, "one").set("/other", { ...PAGES, html: "one" });

    expect(await handlerOfBuild(cache, "one").get("/other", PAGES)).toMatchObject({ value: { html: "one" } });
    expect(await handlerOfBuild(cache, "two").get("/other", PAGES)).toBeNull();
  });

  test("serves prerendered pages as stale in an outage, but misses those with tags", async () => {
    expect(await statesOf(handlerOfBuild(closed))).toEqual(["stale", "stale", "miss"]);
    const keeping = handlerOfBuild(closed, "", { keepStaticPages: true });
    expect(await statesOf(keeping)).toEqual(["built", "stale", "miss"]);
  });

  test.each([
    ["as built when the cache is older than the build", -60_000, {}, ["built", "built", "built"]],
    ["without tags as stale in a younger cache", 60_000, {}, ["stale", "stale", "miss"]],
    [
      "that are static as built with keepStaticPages",
      60_000,
      { keepStaticPages: true },
      ["built", "stale", "miss"],
    ],
  ])("serves prerendered pages %s", async (prefix, afterMs, options, expected) => {
    await cache.set(`${prefix}since`, Date.now() + afterMs);
    await cache.sortedSet(`${prefix}revalidated`).add("start", Date.now() + afterMs);

    expect(await statesOf(handlerOfBuild(cache, undefined, { prefix, ...options }))).toEqual(expected);
  });

  test("misses a prerendered page with tags when an older cache has lost its index of revalidations", async () => {
    await cache.set("no-index:since", Date.now() - 60_000);
    const handler = handlerOfBuild(cache, undefined, { prefix: "no-index:", keepStaticPages: true });
    await expect.poll(() => cache.delete("no-index:revalidated")).toBe(true);
    await new Promise((resolve) => setTimeout(resolve, 20));

    expect(await statesOf(handler)).toEqual(["built", "stale", "miss"]);
  });

  async function handlerOfYoungCache(_requestHeaders) {
    const view = cache.view(crypto.randomUUID());
    await view.set("next:since", Date.now() + 60_000);
    return handlerOfBuild(view, undefined, { _requestHeaders });
  }

  test.each([
    ["finds nothing", () => null],
    ["has the status 404", () => ({ ...PAGES, html: "missing", status: 404 })],
    ["throws", (previous) => previous],
  ])("keeps a built page for a minute when a rendering that nobody asked for %s", async (_, render) => {
    const handler = await handlerOfYoungCache({ "x-prerender-revalidate": "not the token" });
    const { value } = await handler.get("/static", PAGES);

    await handler.set("/static", render(value), { cacheControl: { revalidate: 3 } });

    expect(await handler.get("/static", PAGES)).toMatchObject({ value, cacheControl: undefined });
    const clock = vi.spyOn(performance, "now").mockReturnValue(performance.now() + 61_000);
    expect(stateOf(await handler.get("/static", PAGES).finally(() => clock.mockRestore()))).toBe("stale");
  });

  test.each([
    ["res.revalidate", { "x-prerender-revalidate": "token" }, []],
    ["revalidateTag", {}, ["_N_T_/static"]],
  ])("replaces a built page by a 404 after %s", async (_, headers, tags) => {
    const handler = await handlerOfYoungCache(headers);
    await handler.get("/static", PAGES);
    await handler.revalidateTag(tags, { expire: 3600 });
    await handler.get("/static", PAGES);

    await handler.set("/static", null);

    expect(await handler.get("/static", PAGES)).toMatchObject({ value: null });
  });

  test("replaces a built page by a 404 when a younger cache has made the server render it", async () => {
    const view = cache.view("younger:");
    await view.set("next:since", Date.now() + 60_000);
    const handler = handlerOfBuild(view);
    await handler.get("/tagged", PAGES);

    await handler.set("/tagged", null);

    expect(await handler.get("/tagged", PAGES)).toMatchObject({ value: null });
  });

  /** Returns a view that has had all records since before the build. */
  async function olderThanBuild(prefix) {
    const view = cache.view(prefix);
    await view.set("next:since", Date.now() - 60_000);
    await view.sortedSet("next:revalidated").add("start", Date.now() - 60_000);
    return view;
  }

  test("misses a built page after invalidateTags, even when a later build has the same tag", async () => {
    const view = await olderThanBuild("two-builds:");
    const first = handlerOfBuild(view, "first");
    expect(await first.get("/tagged", PAGES)).not.toBeNull();

    await view.invalidateTags("news");

    expect(await first.get("/tagged", PAGES)).toBeNull();
    expect(await handlerOfBuild(view, "second").get("/tagged", PAGES)).not.toBeNull();
    expect(await first.get("/tagged", PAGES)).toBeNull();
  });

  const registered = (view) =>
    vi.waitFor(async () => expect(await view.view("next:built:").size()).toBe(1), 10_000);

  test("misses a built page after invalidateTags of a tag that Next.js percent-encodes", async () => {
    const view = await olderThanBuild("encoded:");
    const handler = handlerOfBuild(view, undefined, { tag: "caf%C3%A9" });
    await registered(view);

    await view.invalidateTags("café");

    expect(await handler.get("/tagged", PAGES)).toBeNull();
  });

  /** Returns a cache that calls the methods of `view`, except for those given. */
  const overriding = (view, methods) =>
    new Proxy(view, { get: (_, name) => methods[name] ?? view[name]?.bind(view) });

  test("serves a tagged page before its build is registered, and misses it after invalidateTags", async () => {
    const view = await olderThanBuild("early:");
    let resume;
    const paused = new Promise((resolve) => {
      resume = resolve;
    });
    const getEntry = (...args) => paused.then(() => view.getEntry(...args));
    const handler = handlerOfBuild(overriding(view, { getEntry }));

    expect(await handler.get("/tagged", PAGES)).not.toBeNull();
    await view.invalidateTags("news");
    expect(await handler.get("/tagged", PAGES)).toBeNull();
    resume();
    await registered(view);

    expect(await handler.get("/tagged", PAGES)).toBeNull();
  });

  test("misses a built page whose tags it cannot watch because the pinned quota is used up", async () => {
    const view = await olderThanBuild("full:");
    const full = Object.assign(new Error("full"), { code: "ERR_FULL" });
    const set = (key, value, options) =>
      options.pinned ? Promise.reject(full) : view.set(key, value, options);
    const handler = handlerOfBuild(overriding(view, { set }));

    expect(await statesOf(handler)).toEqual(["built", "built", "miss"]);
  });

  /** Dates a build's files as a copy would that is made a minute from now. */
  function copyLater({ serverDistDir }) {
    const later = new Date(Date.now() + 60_000);
    for (const file of ["pages/static.html", "../prerender-manifest.json"])
      utimesSync(join(serverDistDir, file), later, later);
  }

  test("misses a page that was revalidated between its build and the copy of its files", async () => {
    const [view, context] = [cache.view("copied:"), writeBuild()];
    vi.stubEnv("NEXT_PHASE", "phase-production-build");
    const building = new (pageCacheHandler(view))(context);
    vi.unstubAllEnvs();
    await vi.waitFor(async () => expect(await view.has("next:since")).toBe(true), 10_000);
    await building.revalidateTag("_N_T_/static");

    copyLater(context);

    const handler = new (pageCacheHandler(view))(context);
    expect(await handler.get("/static", PAGES)).toBeNull();
    expect(await handler.get("/tagged", PAGES)).toMatchObject({ cacheControl: undefined });
  });

  test("serves a revalidated page after another build in the same folder, dated by its first worker", async () => {
    const [view, context] = [cache.view("rebuilt:"), writeBuild()];
    const [stamp, before] = [join(context.serverDistDir, "pages/ringhold-built.txt"), Date.now() - 60_000];
    writeFileSync(stamp, String(before));
    utimesSync(stamp, new Date(before), new Date(before));
    await handlerOfBuild(view, "previous").revalidateTag("_N_T_/static");

    vi.stubEnv("NEXT_PHASE", "phase-production-build");
    new (pageCacheHandler(view))(context);
    const clock = vi.spyOn(performance, "now").mockReturnValue(performance.now() + 60_000);
    new (pageCacheHandler(view))(context);
    clock.mockRestore();
    vi.unstubAllEnvs();

    const page = await new (pageCacheHandler(view))(context).get("/static", PAGES);
    expect(page?.lastModified).toBeLessThan(Date.now() + 30_000);
  });

  test.each([
    [10, undefined],
    [60, 3600],
  ])("keeps a page for %i minutes with a default TTL of 10 and an expire of %s", async (minutes, expire) => {
    const view = cache.view("default-ttl:", { ttl: "10m" });

    await handlerOfBuild(overriding(view, {})).set("/other", PAGES, {
      cacheControl: { revalidate: false, expire },
    });

    const { expiresAt } = await view.getEntry("next:page:1:/other");
    expect(Math.round((expiresAt - Date.now()) / 60_000)).toBe(minutes);
  });

  test("misses a revalidated page on a later copy of a build that ran without the handler", async () => {
    const [view, copy] = [await olderThanBuild("unstamped:"), writeBuild()];
    const first = handlerOfBuild(view);
    await registered(view);
    await first.revalidateTag("_N_T_/static");

    copyLater(copy);

    expect(await new (pageCacheHandler(view))(copy).get("/static", PAGES)).toBeNull();
  });

  test("lets all entries of a build expire, and renews its records while it is served", async () => {
    const view = await olderThanBuild("expiring:");
    const [Handler, context] = [pageCacheHandler(view), writeBuild()];
    const handler = new Handler(context);
    await handler.get("/tagged", PAGES);
    await registered(view);
    await handler.set("/static", { ...PAGES, html: "edited" });
    await view.set("next:built-tag:of an old build", 1, "1h");
    await view.set("next:replaced:/before this build", 1, "1h");
    const daysLeft = async () => {
      const days = {};
      for await (const key of view.keys()) {
        const { expiresAt = Number.POSITIVE_INFINITY } = await view.getEntry(key, { read: "quorum" });
        // A request writes this record only if it comes before the registration.
        if (!key.includes("served-tag")) days[key] = Math.round((expiresAt - Date.now()) / 86_400_000);
      }
      return days;
    };
    const records = { "next:built:1:": 7, "next:built-tag:news": 8, "next:replaced:/static": 30 };
    const expected = {
      ...{ ...records, "next:page:1:/static": 30, "next:since": Number.POSITIVE_INFINITY },
      ...{ "next:built-tag:of an old build": 0, "next:replaced:/before this build": 0 },
      ...{ "next:revalidated": Number.POSITIVE_INFINITY, "next:tag:news": 7 },
    };
    expect(await daysLeft()).toEqual(expected);

    for (const key of Object.keys(records)) await view.touch(key, "1h");
    const clock = vi.spyOn(performance, "now");
    onTestFinished(() => clock.mockRestore());
    clock.mockImplementation(() => process.uptime() * 1000 + 8 * 86_400_000);
    new Handler(context);

    await vi.waitFor(async () => expect(await daysLeft()).toEqual(expected), 10_000);
  });

  test("misses a prerendered page that another server replaced, after an eviction or in an emptied cache", async () => {
    const view = await olderThanBuild("lost:");
    const [writer, reader, other] = [1, 2, 3].map(() => handlerOfBuild(view));
    // Next.js notes the writer's `revalidatePath` here.
    tagsManifest.set("_N_T_/static", { expired: Math.floor(performance.timeOrigin + performance.now()) });
    await writer.set("/static", { ...PAGES, html: "edited" });
    tagsManifest.clear();
    await reader.get("/static", PAGES);

    await view.view("next:page:").clear();
    expect(await other.get("/static", PAGES)).toBeNull();
    await view.clear();
    expect(await reader.get("/static", PAGES)).toBeNull();
  });

  test("remembers that there is no page", async () => {
    await handler.set("/none", null, {});
    expect(await handler.get("/none", { kind: "APP_PAGE" })).toMatchObject({ value: null });
    expect(await handler.get("/never", { kind: "APP_PAGE" })).toBeNull();
  });
});
