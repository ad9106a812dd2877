// A child process that answers its parent's requests one at a time, seen from both ends.

import { type ForkOptions, fork } from "node:child_process";
import { once } from "node:events";

export interface Child<Request, Answer> {
  readonly pid: number;
  /** Rejects if the process ends first. */
  ask(request: Request): Promise<Answer>;
  stop(): Promise<void>;
}

/** Runs a module with `task` as its argument in JSON, and resolves when it has called {@link serveParent}. */
export async function startChild<Request extends object, Answer>(
  module: URL,
  task: object,
  options: ForkOptions = {},
): Promise<Child<Request, Answer>> {
  const child = fork(module, [JSON.stringify(task)], { ...options, serialization: "advanced" });
  const exited = once(child, "exit");
  const next = (): Promise<Answer> =>
    Promise.race([
      once(child, "message").then(([answer]) => answer as Answer),
      exited.then(([code, signal]) => Promise.reject(new Error(`${module} ended with ${signal ?? code}`))),
    ]);
  await next();
  return {
    pid: child.pid!, // the process has started
    ask(request) {
      if (child.connected) child.send(request);
      return next();
    },
    async stop() {
      if (child.connected) child.disconnect();
      await exited;
    },
  };
}

/** Answers the requests of {@link Child.ask}, and exits when the parent stops this process or ends. */
export function serveParent<Request>(answer?: (request: Request) => Promise<object>): void {
  if (answer !== undefined)
    process.on("message", async (request) => process.send?.(await answer(request as Request)));
  process.on("disconnect", () => process.exit());
  process.send?.("ready");
}
