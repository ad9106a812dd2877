// Ctrl-C ends only the command that waits for a removal. The nodes complete it, and the user must know.

import { withInterruptHandler } from "../process/signals.ts";
import { commandName, printMessage, printNote } from "./output.ts";

/** Runs `wait`, and says that the removal goes on if the user interrupts it. */
export function withRemovalNote(names: string, wait: () => Promise<void>): Promise<void> {
  return withInterruptHandler(wait, () => {
    // End the progress line.
    if (process.stderr.isTTY) printMessage("");
    printNote(
      `the removal of ${names} goes on in the cluster: follow it with \`${commandName()} status --watch\``,
    );
  });
}
