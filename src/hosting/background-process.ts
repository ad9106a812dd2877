// Starts a candidate for host as a background process that outlives this one.
//
// It is started by a launcher that exits at once (a double fork), because PM2 kills all descendants of a
// worker. It inherits no environment, because NODE_OPTIONS, NODE_UNIQUE_ID and the variables of
// `node --watch` would make it act as a part of the application.

import { spawn } from "node:child_process";
import type { Socket } from "node:net";
import { basename } from "node:path";
import { ignoreError } from "../io/ignore-socket-error.ts";
import { type HostPlan, readLine, type StartReport } from "./host-messages.ts";

/** Descriptor 3 becomes the host's input and output. Node.js would close a child's stdin when it exits. */
const LAUNCHER = `require("node:child_process")
  .spawn(process.execPath, ["-", process.argv[1]], { detached: true, stdio: [3, 3, "ignore"] })
  .unref()`;

/** Resolves to the process's report; to `undefined` if it could not be started or ended without one. */
export async function startBackgroundHost(plan: HostPlan): Promise<StartReport | undefined> {
  // In Electron or a single executable application, this path would start the application again.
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
    // For example, Node's permission model forbids child processes.
    return undefined;
  } finally {
    channel?.destroy();
  }
}
