// Spawns a background process that outlives this one, to run the cache shared by an application's processes.
//
// A launcher starts it and exits at once (a double fork), because PM2 kills all descendants of a worker. It
// inherits no environment, because NODE_OPTIONS, NODE_UNIQUE_ID and the variables of `node --watch` would
// make it act as a part of the application.

import { spawn } from "node:child_process";
import type { Socket } from "node:net";
import { basename } from "node:path";
import { ignoreError } from "../io/ignore-socket-error.ts";
import { type HostPlan, readLine, type StartReport } from "./host-messages.ts";

/** Spawns the cache process with descriptor 3 as stdin and stdout: a real stdin closes on launcher exit. */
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
