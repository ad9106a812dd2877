// Reaches the sessions of a database that the application has not handed over. Drizzle gives its cache no
// reference to them. But its driver calls the cache while it creates the database, and the driver's folder
// has the class of its sessions. That finds the very copy in use, ES module or CommonJS, without importing
// Drizzle. A bundle has no such folder.

import type { Session } from "./drizzle-statements.ts";

const DRIVER_FILE = /[/\\]drizzle-orm[/\\].+[/\\]driver[\w-]*(\.c?js)$/;
/** Every statement, transaction and batch begins with one of these. */
const METHODS = ["prepareQuery", "transaction", "batch"] as const;
const HOOKED = new WeakSet<object>();

type Methods = Partial<Record<(typeof METHODS)[number], (...args: readonly unknown[]) => unknown>>;

/** Called before a session is used. Returns true if it has just replaced the session's methods. */
type OnUse = (session: Session) => boolean;

/** Hooks the sessions of the driver that has called `callee`. Does nothing if it cannot find them. */
export function hookSessions(callee: CallableFunction, onUse: OnUse): void {
  for (const exported of Object.values(sessionModuleOf(callee))) {
    const prototype = (exported as { prototype?: Methods } | undefined)?.prototype;
    if (prototype?.prepareQuery !== undefined && !HOOKED.has(prototype)) hook(prototype, onUse);
  }
}

function hook(prototype: Methods, onUse: OnUse): void {
  HOOKED.add(prototype);
  for (const name of METHODS) {
    const original = prototype[name];
    if (original === undefined) continue;
    prototype[name] = function (this: Session & Methods, ...args) {
      return Reflect.apply(onUse(this) ? this[name]! : original, this, args);
    };
  }
}

function sessionModuleOf(callee: CallableFunction): object {
  try {
    const file = callerFile(callee);
    const extension = DRIVER_FILE.exec(file)?.[1];
    // A bundler would try to follow an imported `createRequire`.
    const { createRequire } = process.getBuiltinModule("node:module");
    return extension === undefined ? {} : createRequire(file)(`./session${extension}`);
  } catch {
    // As in a bundle: the cache warns at the first query.
    return {};
  }
}

/** Asks V8, because source maps change the file names in a stack's text. */
function callerFile(callee: CallableFunction): string {
  const { prepareStackTrace } = Error;
  const trace: { stack?: string } = {};
  Error.prepareStackTrace = (_, [caller]) => caller?.getFileName();
  try {
    Error.captureStackTrace(trace, callee);
    return trace.stack ?? "";
  } finally {
    Error.prepareStackTrace = prepareStackTrace;
  }
}
