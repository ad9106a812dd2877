// Builds the operator commands that the dashboard shows for a cluster change. It runs none of them. Pure.

import type { MemberStatus } from "../core/status.ts";

export type Change = "add" | "remove" | "weight" | "zone";

export interface ChangeInput {
  readonly change: Change;
  readonly member: string;
  readonly value: string;
  readonly members: readonly Pick<MemberStatus, "id" | "address">[];
  readonly isSecured: boolean;
}

export interface Step {
  readonly what: string;
  readonly command: string;
}

/** Returns the commands for a change, with the dry run first. */
export function stepsFor({ change, member, value, members, isSecured }: ChangeInput): readonly Step[] {
  const join = members.slice(0, 3).map(({ address }) => address);
  const server = `--server ${join.join(",")}`;
  const login = isSecured ? " --secret-file FILE" : "";
  const name = quoted(member || "NAME");
  switch (change) {
    case "add":
      return [
        { what: "See what would move", command: `ringhold ring --simulate add 1 ${server}${login}` },
        {
          what: "Start the node on its machine",
          command: `ringhold node --listen HOST:PORT --join ${join.join(",")}${login}`,
        },
      ];
    case "remove":
      return [
        { what: "See what would move", command: `ringhold ring --simulate remove ${name} ${server}${login}` },
        { what: "In a local cluster", command: `ringhold cluster remove ${name}` },
        {
          what: "Otherwise start it with this flag, then send SIGTERM; it transfers its slots before it exits",
          command: `ringhold node --name ${name} --leave-on-stop ...`,
        },
      ];
    default: {
      const place = `ringhold member set ${name} --${change} ${quoted(value || change.toUpperCase())}`;
      return [
        { what: "See what would move", command: `${place} --dry-run ${server}${login}` },
        { what: "Apply the change", command: `${place} ${server}${login}` },
      ];
    }
  }
}

/** Quotes a word for a POSIX shell. */
function quoted(word: string): string {
  return /^[\w.:-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
}
