// Reads the output of `next build`: the build's identity, and the pages that it prerendered. Next.js writes
// those to files, and never passes them to a cache handler.

import { readFileSync, statSync } from "node:fs";
import { readdir, readFile, stat } from "node:fs/promises";
import { createRequire } from "node:module";
import { join } from "node:path";
import { readBuildTime, writeBuildTime } from "./next-build-time.ts";
import { nowMs } from "./next-tags.ts";

/** Next.js' default cache handler. It reads the files, whose layout changes between minor versions. */
const FILE_CACHE = "next/dist/server/lib/incremental-cache/file-system-cache.js";
/**
 * That handler hides a page once this process has revalidated one of its tags. The page is still needed then,
 * for comparison or in place of a 404, so the handler sees the files dated this far ahead (317 years).
 */
const POSTDATED_MS = 1e13;
/** Where a Next.js process keeps the lifetimes of the pages that it has rendered. */
const LIFETIMES = "next/dist/server/lib/incremental-cache/shared-cache-controls.external.js";
/** The list of prerendered pages, which a build writes after the pages. */
const MANIFEST = "prerender-manifest.json";
/** Memory for prerendered pages. Beyond it, the least recently used are read from their files again. */
const MEMORY_BYTES_MAX = 16 * 1024 * 1024;

export interface PageValue {
  readonly kind: string;
  readonly headers?: Readonly<Record<string, unknown>> | undefined;
  readonly status?: number | undefined;
  readonly html?: unknown;
  readonly body?: unknown;
  readonly postponed?: unknown;
}

export interface Lifetime {
  /** Seconds until the page must be revalidated, or `false` for never. */
  readonly revalidate: number | false;
  readonly expire?: number | undefined;
}

export interface Page {
  readonly lastModified: number;
  readonly value: PageValue | null;
  readonly cacheControl?: Lifetime | undefined;
}

interface FileCache {
  get(key: string, context: object): Promise<Page | null>;
}

interface Route {
  readonly initialRevalidateSeconds?: number | false;
  readonly srcRoute?: string | null;
}

interface Manifest {
  readonly preview?: { readonly previewModeId: string };
  readonly routes?: Readonly<Record<string, Route>>;
  readonly dynamicRoutes?: Readonly<Record<string, { readonly fallback?: unknown }>>;
}

export class NextBuild {
  /** Names the build in keys, with a trailing colon: a page works only with the scripts of its build. */
  readonly id: string;
  readonly folder: string;
  /** Whether this process is a part of `next build`, which creates cache handlers too. */
  readonly isRunning = process.env.NEXT_PHASE === "phase-production-build";
  /** When the build began to render pages, in Unix milliseconds, if it ran with the page handler. */
  readonly renderedAt: number | undefined;
  readonly #files: FileCache | undefined;
  readonly #lifetimes: Map<string, Lifetime> | undefined;
  #manifest: Manifest | undefined;

  /** @param fs The file system that Next.js gives a cache handler. Without it, no page is read. */
  constructor(serverDistDir: string, fs: unknown) {
    this.folder = serverDistDir;
    // With a `deploymentId`, every build has the same BUILD_ID. A server can also get that ID at its start.
    const { config } = JSON.parse(this.#text("required-server-files.json") ?? "{}") as {
      config?: { deploymentId?: string };
    };
    const parts = new Set([this.#text("BUILD_ID"), config?.deploymentId, process.env.NEXT_DEPLOYMENT_ID]);
    this.id = [...parts].map((part) => (part ? `${part}:` : "")).join("");
    if (this.isRunning) writeBuildTime(serverDistDir, nowMs());
    this.renderedAt = readBuildTime(serverDistDir);
    this.#files = fs === undefined ? undefined : openFileCache(serverDistDir, fs);
    this.#lifetimes = openLifetimes(serverDistDir);
  }

  get isComplete(): boolean {
    return this.#text("BUILD_ID") !== undefined && !this.isRunning;
  }

  /** The build's time in Unix milliseconds. Without {@link renderedAt}, it may be that of a later copy. */
  get builtAt(): number {
    return this.renderedAt ?? statSync(join(this.folder, "..", MANIFEST)).mtimeMs;
  }

  async page(key: string, context: object): Promise<Page | undefined> {
    const page = await this.#files?.get(key, context);
    return page ? { ...page, lastModified: this.renderedAt ?? page.lastModified % POSTDATED_MS } : undefined;
  }

  /** Returns the page's `revalidate` period, or Infinity. */
  periodMsOf(key: string): number {
    return (this.#routeOf(key)?.initialRevalidateSeconds || Number.POSITIVE_INFINITY) * 1000;
  }

  /**
   * Makes Next.js use this lifetime for the page, or else that of the build. Up to version 16.3, it ignores
   * the `cacheControl` that a cache handler returns.
   */
  setLifetime(key: string, lifetime: Lifetime | undefined): void {
    const name = key.includes("/$/") ? key : key.replace(/\/index$/, "") || "/";
    if (lifetime === undefined) this.#lifetimes?.delete(name);
    else this.#lifetimes?.set(name, lifetime);
  }

  /** Whether a request with these headers comes from the application's `res.revalidate()`. */
  isRevalidation(headers: Readonly<Record<string, unknown>> = {}): boolean {
    const token = headers["x-prerender-revalidate"];
    return token !== undefined && token === this.#readManifest().preview?.previewModeId;
  }

  /** Whether the page's route allows only the paths that the build listed: `dynamicParams = false`. */
  isListed(key: string): boolean {
    const source = this.#routeOf(key)?.srcRoute ?? "";
    return this.#readManifest().dynamicRoutes?.[source]?.fallback === false;
  }

  /** Returns the tags of all prerendered pages. Only the App Router has tags. */
  async tags(): Promise<readonly string[]> {
    const tags = new Set<string>();
    for (const name of await readdir(this.folder, { recursive: true })) {
      if (!name.endsWith(".meta")) continue;
      const page = JSON.parse(await readFile(join(this.folder, name), "utf8")) as PageValue;
      for (const tag of tagsOf(page)) tags.add(tag);
    }
    return [...tags];
  }

  #readManifest(): Manifest {
    this.#manifest ??= JSON.parse(this.#text(MANIFEST) ?? "{}") as Manifest;
    return this.#manifest;
  }

  #routeOf(key: string): Route | undefined {
    // A key is the page's file name, which newer versions put after a namespace that ends in "/$".
    return this.#readManifest().routes?.[key.replace(/^.*?\/\$(?=\/)/, "").replace(/^\/index(\/|$)/, "/")];
  }

  #text(name: string): string | undefined {
    try {
      return readFileSync(join(this.folder, "..", name), "utf8");
    } catch {
      // The development server and an unfinished build lack these files.
      return undefined;
    }
  }
}

export function tagsOf(page: PageValue | null): readonly string[] {
  const header = page?.headers?.["x-next-cache-tags"];
  return typeof header === "string" ? header.split(",") : [];
}

function openFileCache(serverDistDir: string, fs: unknown): FileCache | undefined {
  try {
    const loaded = createRequire(serverDistDir)(FILE_CACHE) as {
      default: new (context: object) => FileCache;
    };
    return new loaded.default({
      fs: {
        ...(fs as object),
        stat: async (file: string) => ({ mtime: new Date((await stat(file)).mtimeMs + POSTDATED_MS) }),
      },
      serverDistDir,
      flushToDisk: false,
      revalidatedTags: [],
      maxMemoryCacheSize: MEMORY_BYTES_MAX,
    });
  } catch (error) {
    console.warn("Ringhold cannot read the pages of next build, so they are rendered again:", error);
    return undefined;
  }
}

function openLifetimes(serverDistDir: string): Map<string, Lifetime> | undefined {
  try {
    const loaded = createRequire(serverDistDir)(LIFETIMES) as {
      SharedCacheControls: { cacheControls: Map<string, Lifetime> };
    };
    return loaded.SharedCacheControls.cacheControls;
  } catch {
    // Each version that has `revalidateTag(tag, "max")` and ignores `cacheControl` has this module.
    return undefined;
  }
}
