// Spawns a background process that outlives this one, to run the cache shared by an application's processes.
//
// The process manager PM2 kills all descendants of a worker. So a short-lived launcher starts the background
// process and exits at once (a double fork). The background process is then no longer a descendant.
//
// The background process inherits no environment variables except LD_LIBRARY_PATH. NODE_OPTIONS,
// NODE_UNIQUE_ID or the variables of `node --watch` would make it act as a part of the application.

import { spawn } from "node:child_process";
import type { Socket } from "node:net";
import { basename } from "node:path";
import { ignoreError } from "../io/ignore-socket-error.ts";
import { type HostPlan, readLine, type StartReport } from "./local-cache-messages.ts";

/**
 * The script of a short-lived launcher, which spawns the cache process and exits. The launcher's file
 * descriptor 3 is a pipe to this process, and becomes the cache process's stdin and stdout. The launcher's
 * stdin cannot serve as that pipe, because Node.js closes a child's stdin when the child exits.
 */
const LAUNCHER = `require("node:child_process")
  .spawn(process.execPath, ["-", process.argv[1]], { detached: true, stdio: [3, 3, "ignore"] })
  .unref()`;

/** Spawns the local cache's process and resolves to its startup report; `undefined` if it sent none. */
export async function startBackgroundHost(plan: HostPlan): Promise<StartReport | undefined> {
  // In Electron or a single executable application, `execPath` would start the application, not Node.js.
  if (!/^node(js)?[-\d.]*$/.test(basename(process.execPath))) return undefined;
  const { hostProgram } = await import("./host-program.ts");
  let channel: Socket | undefined;
  try {
    const launcher = spawn(process.execPath, ["-e", LAUNCHER, JSON.stringify(plan)], {
      cwd: "/",
      env: { LD_LIBRARY_PATH: process.env.LD_LIBRARY_PATH },
      detached: true,
      stdio: ["ignore", "ignore", "ignore", "pipe"],
    }).on("error", ignoreError);
    if (launcher.pid === undefined) return undefined;
    channel = launcher.stdio[3] as Socket;
    channel.on("error", ignoreError).unref().end(hostProgram());
    return await readLine<StartReport>(channel);
  } catch {
    // Spawning can throw, for example when Node's permission model forbids child processes.
    return undefined;
  } finally {
    channel?.destroy();
  }
}
