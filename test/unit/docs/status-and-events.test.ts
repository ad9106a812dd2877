// Checks that the API reference has exactly the fields of `NodeStatus` and `NodeEvent`, which a fault in its
// generator could drop. Types do not exist at run time, so the test reads their declarations from the
// sources. It finds them by name, so they can move between files.

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import type { NodeEvent } from "../../../src/core/events.ts";
import { describe as describeEvent } from "../../../src/server/observability/events.ts";
import { ROOT } from "../../support/ensure-built.ts";
import { codesIn, examplesOf, readPage, tableBelow } from "../../support/pages.ts";

const COMMENT = /^\s*(?:\/\*.*?\*\/|\/\/[^\n]*)/gms;

/** The reference's declarations, in the form that they have in the sources. */
const reference = examplesOf(readPage("docs/api/status.md"))
  .map(({ text }) => `export ${text}`)
  .join("\n")
  .replaceAll(COMMENT, "");

/** All sources of the core, without comments. */
const core = readdirSync(join(ROOT, "src/core"), { recursive: true, encoding: "utf8" })
  .filter((file) => file.endsWith(".ts"))
  .map((file) => readFileSync(join(ROOT, "src/core", file), "utf8"))
  .join("\n")
  .replaceAll(COMMENT, "");

/** The name and type of each field in the body of an object type. Inline objects can nest one level deep. */
function fieldsOf(body: string): readonly (readonly [name: string, type: string])[] {
  return [...body.matchAll(/(\w+)\??: ((?:\{[^}]*\}|[^;{])+)/g)].map(([, name, type]) => [
    name!,
    type!.trim(),
  ]);
}

/** The fields of an interface, with those of the interface that it extends. */
function bodyOf(name: string | undefined, code: string): string | undefined {
  const picked = new RegExp(`^export type ${name} = Pick<(.*?)>;`, "ms").exec(code)?.[1];
  if (picked !== undefined)
    return [...picked.matchAll(/"(\w+)"/g)].map(([, key]) => `${key}: unknown;`).join("");
  const declared = new RegExp(`^export interface ${name} (?:extends (\\w+) )?\\{(.*?)^\\}`, "ms").exec(code);
  return declared === null ? undefined : `${bodyOf(declared[1], code) ?? ""}${declared[2]}`;
}

/** The paths of all leaf fields of a type, such as `members[].id`. */
function pathsOf(type: string, path: string, code: string): readonly string[] {
  const name = /^(?:readonly |Readonly<)?(\w+)/.exec(type)?.[1];
  const body = /\{(.*)\}/s.exec(type)?.[1] ?? bodyOf(name, code);
  if (body === undefined) return [path];
  const prefix = path === "" ? "" : `${path}${type.endsWith("[]") ? "[]" : ""}.`;
  return fieldsOf(body).flatMap(([field, fieldType]) => pathsOf(fieldType, prefix + field, code));
}

/** The right-hand side of a type alias. */
function aliasOf(name: string, code: string): string {
  return new RegExp(`^export type ${name} =(.*?);\\n(?![ }])`, "ms").exec(code)![1]!;
}

/** Each event's type and fields, such as `stalled ms`. */
function eventsOf(code: string): readonly string[] {
  return [...aliasOf("NodeEvent", code).matchAll(/\{([^}]*)\}/g)].map(([, body]) =>
    fieldsOf(body!)
      .map(([name, type]) => (name === "type" ? type.replaceAll('"', "") : name))
      .join(" "),
  );
}

describe("The API reference", () => {
  test("lists every field of NodeStatus", () => {
    const declared = pathsOf("NodeStatus", "", core);

    expect(declared).toEqual(expect.arrayContaining(["id", "copied.largest.ms", "secrets.behind[].member"]));
    expect(pathsOf("NodeStatus", "", reference)).toEqual(declared);
  });

  test("lists every ring state", () => {
    expect(aliasOf("RingState", reference).match(/\w+/g)).toEqual(aliasOf("RingState", core).match(/\w+/g));
  });

  test("lists every NodeEvent with its fields", () => {
    expect(eventsOf(reference)).toEqual(eventsOf(core));
  });

  test("gives the log level of each event", () => {
    const rows = tableBelow(readPage("docs/api/metrics.md"), "Events");

    expect(rows).toHaveLength(eventsOf(core).length);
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
