// Installs a copy of an example from docs/examples in a temporary folder, with the packed package.

import { execFile } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { promisify } from "node:util";
import { ROOT } from "../../../support/ensure-built.ts";
import { pack } from "./pack.ts";

const run = promisify(execFile);
/** The libraries of the adapters' tests, if they are installed. */
const LIBRARIES = join(ROOT, "test/system/adapters/node_modules");
/** Files that are not copied, because they are left over from running the example in its own folder. */
const LEFTOVERS = ["node_modules", "package-lock.json", ".next"];

interface Manifest {
  readonly dependencies: Readonly<Record<string, string>>;
  readonly devDependencies?: Readonly<Record<string, string>>;
}

/** A temporary folder with the packed package, in which examples can be installed. */
export class Examples {
  readonly #folder = realpathSync(mkdtempSync(join(tmpdir(), "rh-")));
  #tarball: Promise<string> | undefined;

  /**
   * Returns the folder of a new copy of the example. To save time, it links to the libraries of the adapters'
   * tests if it can. Otherwise, or with `usesNpm`, it runs `npm install`.
   */
  async install(
    name: string,
    { usesNpm = false, alsoInstalls = {} as Manifest["dependencies"] } = {},
  ): Promise<string> {
    this.#tarball ??= pack(this.#folder).then(({ tarball }) => tarball);
    const tarball = await this.#tarball;
    const folder = mkdtempSync(join(this.#folder, "app-"));
    const filter = (path: string): boolean => !LEFTOVERS.includes(basename(path));
    cpSync(join(ROOT, "docs/examples", name), folder, { recursive: true, filter });
    const { dependencies, devDependencies } = manifestOf(folder);
    const { ringhold: _, ...others } = { ...dependencies, ...devDependencies, ...alsoInstalls };
    const libraries = Object.entries(others);
    if (!usesNpm && libraries.every(isInstalled)) await link(folder, tarball, Object.keys(others));
    else
      await run("npm", ["install", "--prefer-offline", "--no-audit", tarball, ...Object.keys(alsoInstalls)], {
        cwd: folder,
      });
    return folder;
  }

  /** Kills the background processes of the examples' local caches, and removes the folder. */
  remove(): void {
    for (const pid of readdirSync("/proc").filter((name) => /^\d+$/.test(name))) {
      try {
        const isOwn = readFileSync(`/proc/${pid}/cmdline`, "utf8").startsWith(
          `ringhold cache of ${this.#folder}/`,
        );
        if (isOwn) process.kill(Number(pid), "SIGKILL");
      } catch {
        // The process has ended meanwhile.
      }
    }
    rmSync(this.#folder, { recursive: true, maxRetries: 3 });
  }
}

function manifestOf(folder: string): Manifest {
  return JSON.parse(readFileSync(join(folder, "package.json"), "utf8")) as Manifest;
}

/** Whether the adapters' tests have the library, in the major version that the example asks for. */
function isInstalled([name, range]: readonly [string, string]): boolean {
  const file = join(LIBRARIES, name, "package.json");
  if (!existsSync(file)) return false;
  const { version } = JSON.parse(readFileSync(file, "utf8")) as { readonly version: string };
  return range.startsWith(`^${version.split(".")[0]}.`);
}

/** Unpacks the package, and links only the dependencies that it and the example declare. */
async function link(folder: string, tarball: string, libraries: readonly string[]): Promise<void> {
  const modules = join(folder, "node_modules");
  const ringhold = join(modules, "ringhold");
  mkdirSync(ringhold, { recursive: true });
  await run("tar", ["-xzf", tarball, "--strip-components=1", "-C", ringhold]);
  for (const name of libraries) {
    mkdirSync(dirname(join(modules, name)), { recursive: true });
    symlinkSync(join(LIBRARIES, name), join(modules, name));
  }
  for (const name of Object.keys(manifestOf(ringhold).dependencies))
    symlinkSync(join(ROOT, "node_modules", name), join(modules, name));
  symlinkSync(join(LIBRARIES, ".bin"), join(modules, ".bin"));
}
