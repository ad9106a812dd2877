// Finds the npm packages of third-party clients, which are optional: in the current folder's project, or else
// beside Ringhold. The two differ when Ringhold is installed globally or run by npx.

import { createRequire } from "node:module";
import { resolve } from "node:path";
import { unlessMissing } from "../../io/os/system-files.ts";

/** The names to try. Ringhold's own repository has several major versions, under aliases. */
const NAMES = { ioredis: ["ioredis", "ioredis6"], redis: ["redis", "redis6"], memjs: ["memjs"] } as const;
export type ClientPackage = keyof typeof NAMES;

/** Returns the path of the package's main file, or `undefined` if it is not installed. */
function findPackage(name: ClientPackage): string | undefined {
  const loaders = [createRequire(resolve("package.json")), createRequire(import.meta.url)];
  return loaders.flatMap((loader) =>
    NAMES[name].flatMap((each) => unlessMissing(() => loader.resolve(each)) ?? []),
  )[0];
}

/** Returns the package's exports. @throws {Error} if it is not installed */
export function loadPackage(name: ClientPackage): unknown {
  const path = findPackage(name);
  if (path === undefined) throw new Error(notInstalled(name));
  return createRequire(import.meta.url)(path);
}

/** Returns how to install the package, or `undefined` if it is installed. */
export function whyPackageUnavailable(name: ClientPackage): string | undefined {
  return findPackage(name) === undefined ? notInstalled(name) : undefined;
}

function notInstalled(name: ClientPackage): string {
  return `the package ${name} is not installed: run \`npm install ${name}\` in this folder`;
}
