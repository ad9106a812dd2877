// Builds the operator commands that the dashboard shows for a cluster change. It runs none of them. Pure.

import { shellWord } from "../base/text/shell-word.ts";
import type { MemberStatus } from "../core/status.ts";

export type Change = "add" | "remove" | "weight" | "zone";

export interface ChangeInput {
  readonly change: Change;
  readonly member: string;
  readonly value: string;
  readonly members: readonly Pick<MemberStatus, "id" | "address">[];
  readonly isSecured: boolean;
  /** Whether the cluster's health is `UNAVAILABLE`, meaning that some calls fail. */
  readonly isUnavailable: boolean;
}

export interface Step {
  readonly what: string;
  readonly command: string;
}

/** Returns the commands for a change, with the dry run first. */
export function stepsFor(input: ChangeInput): readonly Step[] {
  const { change, member, value, members, isSecured } = input;
  const join = members.slice(0, 3).map(({ address }) => address);
  const server = `--server ${join.join(",")}`;
  const login = isSecured ? " --secret-file FILE" : "";
  const name = shellWord(member || "NAME");
  switch (change) {
    case "add":
      return [
        { what: "See what would move", command: `ringhold ring --simulate add 1 ${server}${login}` },
        {
          what: "Start the node on its machine",
          command: `ringhold node --listen HOST:PORT --join ${join.join(",")}${login}`,
        },
      ];
    case "remove": {
      const remove = `ringhold member remove ${name}`;
      const forced = {
        what: "If the majority is lost for good, continue without it. This can empty the cache",
        command: `${remove} --force ${server}${login}`,
      };
      return [
        { what: "See what would move", command: `${remove} --dry-run ${server}${login}` },
        { what: "Remove the node, whether it is alive or dead", command: `${remove} ${server}${login}` },
        ...(input.isUnavailable ? [forced] : []),
      ];
    }
    default: {
      const place = `ringhold member set ${name} --${change} ${shellWord(value || change.toUpperCase())}`;
      return [
        { what: "See what would move", command: `${place} --dry-run ${server}${login}` },
        { what: "Apply the change", command: `${place} ${server}${login}` },
      ];
    }
  }
}
