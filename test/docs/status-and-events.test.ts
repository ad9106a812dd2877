// Checks that docs/status-and-events.md lists exactly the fields of `NodeStatus` and `NodeEvent`. Types do
// not exist at run time, so the test reads their declarations from the sources. It finds them by name, so
// they can move between files.

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import type { NodeEvent } from "../../src/core/events.ts";
import { describe as describeEvent } from "../../src/server/observability/events.ts";
import { ROOT } from "../support/ensure-built.ts";
import { allRows, codesIn, readPage, tableBelow } from "../support/pages.ts";

const page = readPage("docs/status-and-events.md");

/** All sources of the core, without comments. */
const core = readdirSync(join(ROOT, "src/core"), { recursive: true, encoding: "utf8" })
  .filter((file) => file.endsWith(".ts"))
  .map((file) => readFileSync(join(ROOT, "src/core", file), "utf8"))
  .join("\n")
  .replaceAll(/^\s*(?:\/\*.*?\*\/|\/\/[^\n]*)/gms, "");

/** The name and type of each field in the body of an object type. Inline objects can nest one level deep. */
function fieldsOf(body: string): readonly (readonly [name: string, type: string])[] {
  return [...body.matchAll(/(\w+)\??: ((?:\{[^}]*\}|[^;{])+)/g)].map(([, name, type]) => [
    name!,
    type!.trim(),
  ]);
}

/** The fields of an interface, with those of the interface that it extends. */
function bodyOf(name: string | undefined): string | undefined {
  const picked = new RegExp(`^export type ${name} = Pick<(.*?)>;`, "ms").exec(core)?.[1];
  if (picked !== undefined)
    return [...picked.matchAll(/"(\w+)"/g)].map(([, key]) => `${key}: unknown;`).join("");
  const declared = new RegExp(`^export interface ${name} (?:extends (\\w+) )?\\{(.*?)^\\}`, "ms").exec(core);
  return declared === null ? undefined : `${bodyOf(declared[1]) ?? ""}${declared[2]}`;
}

/** The paths of all leaf fields of a type, such as `members[].id`. */
function pathsOf(type: string, path: string): readonly string[] {
  const name = /^(?:readonly |Readonly<)?(\w+)/.exec(type)?.[1];
  const body = /\{(.*)\}/s.exec(type)?.[1] ?? bodyOf(name);
  if (body === undefined) return [path];
  const prefix = path === "" ? "" : `${path}${type.endsWith("[]") ? "[]" : ""}.`;
  return fieldsOf(body).flatMap(([field, fieldType]) => pathsOf(fieldType, prefix + field));
}

/** The right-hand side of a type alias. */
function aliasOf(name: string): string {
  return new RegExp(`^export type ${name} =(.*?);\\n(?! )`, "ms").exec(core)![1]!;
}

describe("The status tables", () => {
  test("list every field of NodeStatus", () => {
    const documented = allRows(page).flatMap((row) => codesIn(row.field ?? ""));
    const declared = pathsOf("NodeStatus", "");

    expect(declared).toEqual(expect.arrayContaining(["id", "copied.largest.ms", "secrets.behind[].member"]));
    expect(documented.sort()).toEqual([...declared].sort());
  });

  test("list every ring state", () => {
    const documented = tableBelow(page, "Ring states").flatMap((row) => codesIn(row.state!));

    expect(documented).toEqual(aliasOf("RingState").match(/\w+/g));
  });
});

describe("The event table", () => {
  const rows = tableBelow(page, "Events");

  test("lists every NodeEvent with its fields", () => {
    const documented = rows.map((row) => [...codesIn(row.event!), ...codesIn(row.fields!)].join(" "));
    const declared = [...aliasOf("NodeEvent").matchAll(/\{([^}]*)\}/g)].map(([, body]) =>
      fieldsOf(body!)
        .map(([name, type]) => (name === "type" ? type.replaceAll('"', "") : name))
        .join(" "),
    );

    expect(documented.sort()).toEqual(declared.sort());
  });

  test("gives the log level of each event", () => {
    for (const row of rows) {
      const [type] = codesIn(row.event!);
      // The events `clockOff` and `availability` have a log level that depends on a field, so try both
      // values.
      const levels = [true, false].map(
        (isBad) => describeEvent({ type, isOff: isBad, isAvailable: !isBad } as NodeEvent).level,
      );

      expect([type, row["log level"]!.match(/error|warn|info|debug/g)]).toEqual([type, [...new Set(levels)]]);
    }
  });
});
