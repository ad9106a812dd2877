// Stops the command when npx is stopped, because npx does not forward signals. npx runs the command in a
// shell, and a signal to npx ends only that shell. The node would keep running and hold its port. Nodes
// started with `--detach` are not affected: `nodeEnvironment` removes the variables that identify npx.

import { onParentExit } from "../../local/parent-exit.ts";

/** If npx started this process, calls `onEnd` when npx's shell exits. Does not keep the process alive. */
export function whenNpxEnds(onEnd: () => void): void {
  const { npm_lifecycle_event: event, npm_lifecycle_script: script } = process.env;
  // Act only if npx ran `ringhold` directly. Checking `npm_lifecycle_event` is not enough: if npx ran another
  // program that started `ringhold`, this process inherits the value "npx" too.
  if (event !== "npx" || script?.replaceAll("'", "") !== "ringhold") return;
  onParentExit(onEnd);
}
