// `ringhold snapshot`: makes every node write a snapshot now. `export` and `import` have their own files.

import { Command } from "commander";
import { isOut } from "../../core/membership/record-merge.ts";
import { type ConnectionOptions, httpOptions, withConnectionOptions } from "../connection.ts";
import { EXIT } from "../errors.ts";
import { collectView } from "../output/fetch-cluster-status.ts";
import { printResult } from "../output/output.ts";
import { exportCommand } from "./snapshot-export.ts";
import { importCommand } from "./snapshot-import.ts";

/** Writing gigabytes to a slow disk can take ten minutes, and a node first finishes an earlier command's. */
const WRITE_MS_MAX = 1_200_000;

export function snapshotCommand(): Command {
  const write = new Command("write").description("write a snapshot on every node now (the default)");
  return new Command("snapshot")
    .description("write a snapshot on every node now, or export or import entries")
    .addCommand(withConnectionOptions(write).action(writeAll), { isDefault: true })
    .addCommand(exportCommand())
    .addCommand(importCommand());
}

async function writeAll(options: ConnectionOptions): Promise<void> {
  const view = await collectView(options.server.seeds, httpOptions(options));
  const { sendCommand } = await import("../../local/admin-command.ts");
  const members = view.asked.members.filter(
    ({ liveness, ringState }) => liveness === "alive" && !isOut(ringState),
  );
  const answers = await Promise.all(
    members.map(async ({ id, address }) => {
      const command = { ...httpOptions(options), command: "snapshot", answerMs: WRITE_MS_MAX } as const;
      const error = await sendCommand(address, command).then(
        () => undefined,
        ({ message }: Error) => message,
      );
      return { node: id as string, isWritten: error === undefined, error };
    }),
  );
  if (answers.some(({ isWritten }) => !isWritten)) process.exitCode = EXIT.failed;
  printResult(options, answers, ...answers.map(({ node, error }) => `${node}  ${error ?? "written"}`));
}
