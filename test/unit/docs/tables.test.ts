// Checks the manual's reference tables against the code. A table must list exactly the names that exist, and
// passing a documented default must have the same effect as omitting it.

import type { Command } from "commander";
import { describe, expect, test } from "vitest";
import { type CacheError, ERROR_CODES } from "../../../src/base/errors.ts";
import { buildProgram } from "../../../src/cli/program.ts";
import { resolveClientOptions } from "../../../src/client/calls/options.ts";
import { MEMBERSHIP_DEFAULTS, REPLICATION_DEFAULTS } from "../../../src/core/options.ts";
import { COMMANDS } from "../../../src/redis/protocol/command-table.ts";
import { type NodeOptions, resolveNodeOptions } from "../../../src/server/options.ts";
import { fullMetricsPage } from "../../support/metrics-page.ts";
import { allPages, allRows, codesIn, type Row, readPage, tableBelow } from "../../support/pages.ts";
import { commandsSections } from "./api-reference/commands.ts";

const sdk = readPage("docs/sdk.md");
const cli = readPage("docs/reference.md");

/** Returns the valid option names, which a parser lists in its error for a completely unknown option. */
function knownNames(resolve: () => unknown): readonly string[] {
  try {
    resolve();
  } catch (error) {
    const names = /known are (.*)$/.exec((error as CacheError).message)?.[1];
    if (names !== undefined) return names.split(", ");
  }
  throw new Error("An unknown option was not refused with the names of those that are known");
}

const camelCase = (flag: string) =>
  flag.replace(/^--/, "").replaceAll(/-(.)/g, (_, letter: string) => letter.toUpperCase());

/** Parses a default from a table cell, if it is a literal: text in backticks, or a plain number. */
function literalOf(text: string): string | number | undefined {
  if (/^[\d,]+$/.test(text)) return Number(text.replaceAll(",", ""));
  const code = /^`([^`]+)`/.exec(text)?.[1];
  return code?.replaceAll('"', "");
}

describe("The table of errors", () => {
  test("has every code", () => {
    const codes = tableBelow(sdk, "Errors").flatMap((row) => codesIn(row.code ?? ""));

    expect([...codes].sort()).toEqual([...ERROR_CODES].sort());
  });
});

describe("The table of the options of connect", () => {
  const rows = tableBelow(sdk, "Options of `connect`");

  test("has every option", () => {
    const names = rows.flatMap((row) => codesIn(row.option ?? ""));
    const known = knownNames(() => resolveClientOptions("ringhold://a", { zzzzzzzzzzzz: 1 }));

    expect([...names, "seeds"].sort()).toEqual([...known].sort());
  });

  test("has the defaults", () => {
    const plain = resolveClientOptions("ringhold://a");
    const given = Object.fromEntries(
      rows.flatMap((row) => {
        const literal = literalOf(row.default ?? "");
        return literal === undefined ? [] : codesIn(row.option ?? "").map((name) => [name, literal]);
      }),
    );

    expect(Object.keys(given)).toEqual(["timeout", "readFrom", "cluster"]);
    expect({ ...resolveClientOptions("ringhold://a", given), secrets: plain.secrets }).toEqual({
      ...plain,
      isTimeoutGiven: true,
    });
  });
});

describe("The table of a node's options", () => {
  const rows = tableBelow(cli, "Options of a node");
  const nameOf = (row: Row) => codesIn(row.option ?? "").map((code) => code.split(" ")[0]!);
  const flags = rows.flatMap(nameOf).filter((name) => name.startsWith("--"));

  test("has every flag of `ringhold node`", () => {
    const node = buildProgram().commands.find((command) => command.name() === "node")!;
    const known = node.options
      .filter(({ hidden, long }) => !hidden && long !== "--json")
      .map(({ long }) => long!);

    expect([...flags].sort()).toEqual([...known].sort());
  });

  test("has every option of startNode, or else the API reference has it", () => {
    const known = knownNames(() => resolveNodeOptions({ zzzzzzzzzzzz: 1 } as NodeOptions, () => "n"));
    const tls = ["tlsCert", "tlsKey", "tlsCa"];
    const names = rows
      .flatMap(nameOf)
      .map(camelCase)
      .filter((name) => !tls.includes(name) && name !== "cores");
    const [body] = /^interface NodeOptions .*?^}/ms.exec(readPage("docs/api/node.md").text)!;
    const declared = [...body.matchAll(/^ {2}readonly (\w+)/gm)].map(([, name]) => name!);

    expect([...new Set([...names, ...declared])].sort()).toEqual([...known].sort());
  });

  test("has the defaults", () => {
    const plain = resolveNodeOptions({}, () => "n");
    const given = Object.fromEntries(
      rows.flatMap((row) => {
        const literal = literalOf(row.default ?? "");
        const names = nameOf(row).map(camelCase);
        return literal === undefined || names.includes("name") || names.includes("logLevel")
          ? []
          : names.map((name) => [name, literal]);
      }),
    );

    const api = readPage("docs/api/node.md").text;
    const onlyInCode = ["readyTimeout", "connectionsMax"].map((name) => {
      const [, value] = new RegExp(`@default (\\d+)\\s*\\*/\\s*readonly ${name}\\?`).exec(api)!;
      return [name, Number(value)];
    });

    expect(Object.keys(given).length).toBeGreaterThan(8);
    expect(resolveNodeOptions({ ...given, ...Object.fromEntries(onlyInCode) }, () => "n")).toEqual(plain);
  });
});

test.each([
  ["MembershipOptions", MEMBERSHIP_DEFAULTS],
  ["ReplicationOptions", REPLICATION_DEFAULTS],
])("The API reference gives every field of %s with its default", (name, defaults) => {
  const units: Readonly<Record<string, number>> = { MiB: 2 ** 20, minutes: 60_000 };
  const [body] = new RegExp(`^interface ${name} .*?^}`, "ms").exec(readPage("docs/api/node.md").text)!;
  const fields = [...body.matchAll(/@default (\d+) ?(\w*).*?readonly (\w+)/gs)].map(
    ([, count, unit, field]) => [field, Number(count) * (units[unit!] ?? 1)],
  );

  expect(Object.fromEntries(fields)).toEqual(defaults);
});

describe("The tables of commands", () => {
  /** Returns the commands that have no subcommands, such as `cluster start`. */
  function leavesOf(command: Command, path: string): readonly string[] {
    if (command.commands.length === 0) return [path];
    // Skip hidden commands and "help".
    const shown = command.createHelp().visibleCommands(command);
    return command.commands
      .filter((child) => shown.includes(child))
      .flatMap((child) => leavesOf(child, `${path} ${child.name()}`));
  }

  const page = readPage("docs/api/commands.md");

  test("have every command", () => {
    const named = allRows(page)
      .flatMap((row) => codesIn(row.command ?? ""))
      .map((code) => code.replace(/( [<[].*)?$/, ""));

    expect([...named].sort()).toEqual([...leavesOf(buildProgram(), "ringhold")].sort());
  });

  test("are current; if not, run `npm run docs:api`", () => {
    expect(page.text).toContain(commandsSections().join("\n\n"));
  });
});

describe("The table of Redis commands", () => {
  test("has every command", () => {
    const rows = tableBelow(readPage("docs/redis.md"), "Commands");
    // Skip text in parentheses, which lists options and subcommands.
    const named = rows.flatMap((row) => codesIn(row.commands!.replaceAll(/\([^)]*\)/g, "")));

    expect([...named].sort()).toEqual([...COMMANDS.keys()].map((name) => name.toUpperCase()).sort());
  });
});

describe("The tables of metrics", () => {
  const rows = allRows(readPage("docs/api/metrics.md")).filter((row) => row.metric !== undefined);

  test("have every metric with its type", () => {
    const types = [...fullMetricsPage().matchAll(/^# TYPE (\S+) (\S+)$/gm)].map(
      ([, name, type]) => `${name} ${type}`,
    );
    const told = rows.map((row) => `${codesIn(row.metric!)[0]} ${row.type}`);

    expect([...told].sort()).toEqual([...types].sort());
  });

  test("include every metric that another page names", () => {
    const known = rows.map((row) => codesIn(row.metric!)[0]!);
    // The changelog also names the metrics that were removed.
    const pages = allPages().filter(({ path }) => path !== "CHANGELOG.md");
    const named = pages.flatMap(({ text }) => text.match(/\bringhold_[a-z_]+/g) ?? []);

    expect(named.filter((name) => !known.includes(name))).toEqual([]);
  });

  test("have every label", () => {
    const page = fullMetricsPage();
    for (const row of rows) {
      const [name] = codesIn(row.metric!);
      const sample = new RegExp(`^${name}(?:_count)?(?:\\{(.*)\\})? `, "m").exec(page);
      const labels = [...(sample?.[1] ?? "").matchAll(/(\w+)="/g)].map(([, label]) => label);
      expect({ name, labels: codesIn(row.labels ?? "") }).toEqual({ name, labels });
    }
  });
});
