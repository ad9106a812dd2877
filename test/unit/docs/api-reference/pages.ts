// Generates the pages of docs/api: most from the package's types and their doc comments, and the others from
// its commands, limits and metrics.

import { execFileSync } from "node:child_process";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ROOT } from "../../../support/ensure-built.ts";
import { commandsSections } from "./commands.ts";
import { type Declaration, Declarations, typeNamesIn } from "./declarations.ts";
import { limitsSections } from "./limits.ts";
import { metricsSections } from "./metrics.ts";

/** A declaration goes to the first page that matches `MODULE NAME`. Add a page when one nears 30 kB. */
const PAGES = [
  { file: "cache.md", title: "Cache", pattern: / (createCache|connect|Cache)$/ },
  {
    file: "session-and-limit-adapters.md",
    title: "Adapters for sessions and rate limits",
    pattern: /^adapters\/(express-session|better-auth|rate-limit|nestjs) /,
  },
  { file: "adapters.md", title: "Adapters for caching and tracing", pattern: /^adapters\// },
  { file: "testing.md", title: "Test clusters", pattern: /^testing\// },
  { file: "node.md", title: "Embedded nodes", pattern: /^(embedded |server\/|core\/options )/ },
  { file: "status.md", title: "Node status and events", pattern: /^core\/(?!messages\/values )|^base\/ids / },
  { file: "options.md", title: "Client options", pattern: /Options$|\/(options|arguments|client-settings) / },
  { file: "types.md", title: "Objects, results and errors", pattern: /./ },
] as const;

const TABLE_PAGES = [
  { file: "commands.md", title: "Commands", sections: commandsSections },
  { file: "limits.md", title: "Further limits", sections: limitsSections },
  { file: "metrics.md", title: "Metrics and log lines", sections: metricsSections },
] as const;

const NOTICE = "<!-- Generated from the source by `npm run docs:api`. Do not edit. -->";
const DOC_COMMENT = /^\s*\/\*\*([\s\S]*?)\*\/\n/;
/** Splits the body of a class or interface into its members, each with its doc comment. */
const MEMBER_START = /(?<=;\n)(?= {4}[^ })\]>])/;

/** Returns the text of each page by its file name. */
export function apiPages(): ReadonlyMap<string, string> {
  const all = readDeclarations();
  const declared = PAGES.map(({ file, title }) => {
    const own = all.filter((each) => pageOf(each) === file);
    const sections = own.map((each) => section(each, all));
    const links = own.filter(({ isExported }) => isExported).map((each) => link(each));
    return {
      file,
      text: [`# ${title}`, NOTICE, ...sections],
      summary: `## [${title}](${file})\n\n${links.join(", ")}`,
    };
  });
  const tables = TABLE_PAGES.map(({ file, title, sections }) => ({
    file,
    text: [`# ${title}`, NOTICE, ...sections()],
    summary: `## [${title}](${file})`,
  }));
  const pages = [...declared, ...tables];
  const introduction =
    "The declarations, commands, limits and metrics of the package. [SDK](../sdk.md) explains its use.";
  const index = ["# API reference", NOTICE, introduction, ...pages.map(({ summary }) => summary)];
  return new Map(
    [{ file: "README.md", text: index }, ...pages].map(({ file, text }) => [file, `${text.join("\n\n")}\n`]),
  );
}

function readDeclarations(): readonly Declaration[] {
  const folder = mkdtempSync(join(tmpdir(), "ringhold-api-"));
  try {
    execFileSync(
      process.execPath,
      ["node_modules/typescript/bin/tsc", "-p", "src", "--noCheck", "--outDir", folder],
      {
        cwd: ROOT,
      },
    );
    const declarations = new Declarations(folder);
    const adapters = readdirSync(join(ROOT, "src/adapters")).filter((file) => file.endsWith(".ts"));
    const ofAdapters = adapters.sort().flatMap((file) => declarations.of(`adapters/${file.slice(0, -3)}`));
    const ofIndex = [...declarations.of("index")].sort(
      (one, other) => Number(other.isValue) - Number(one.isValue),
    );
    const ofTesting = declarations.of("testing/index").filter(({ module }) => module.startsWith("testing/"));
    return [...ofIndex, ...ofTesting, ...ofAdapters.filter(({ module }) => /^adapters\/[^/]+$/.test(module))];
  } finally {
    rmSync(folder, { recursive: true });
  }
}

function pageOf({ module, name }: Declaration): string {
  return PAGES.find(({ pattern }) => pattern.test(`${module} ${name}`))!.file;
}

/** An adapter's heading includes its module, because several adapters export the same names. */
function headingOf({ module, name }: Declaration): string {
  return module.startsWith("adapters/") ? `${module.replace("adapters", "ringhold")}: ${name}` : name;
}

function link(declaration: Declaration): string {
  const anchor = headingOf(declaration).toLowerCase().replaceAll(/[/:]/g, "").replace(" ", "-");
  return `[\`${declaration.name}\`](${pageOf(declaration)}#${anchor})`;
}

function section(declaration: Declaration, declarations: readonly Declaration[]): string {
  const { name, module, isExported, statements } = declaration;
  const isNear = (other: Declaration): number => Number(other.module === module);
  // A name refers to the declaration in the same module, if there is one.
  const all = [...declarations].sort((one, other) => isNear(other) - isNear(one));
  const parts = statements.flatMap((statement) => {
    const [, head, body = ""] =
      /^([\s\S]*?^(?:export )?(?:declare )?(?:class|interface) .*) \{\n([\s\S]*)^\}/m.exec(statement) ?? [];
    // Options and other plain data read best as one block; methods get a heading each.
    if (head === undefined || !/^ {4}\w+[(<]/m.test(body)) return described(statement, name, all);
    const members = body.split(MEMBER_START).flatMap((member) => {
      const [, title] = /^ *(?:(?:readonly|static|get|set) )*([\w.[\]]+)/.exec(
        member.replace(DOC_COMMENT, ""),
      )!;
      return [
        `### \`${name}${title!.startsWith("[") ? "" : "."}${title}\``,
        ...described(member.replaceAll(/^ {4}/gm, ""), name, all),
      ];
    });
    return [...described(head, name, all), ...members];
  });
  return [
    `## ${headingOf(declaration)}`,
    ...(isExported ? [] : ["Not exported; other declarations refer to it."]),
    ...parts,
  ].join("\n\n");
}

/** Returns the paragraphs for a statement or member: its code, its doc comment, and links to its types. */
function described(text: string, owner: string, all: readonly Declaration[]): readonly string[] {
  const code = text
    .replace(DOC_COMMENT, "")
    .replace(/^(?:export )?(?:declare )?/, "")
    .replaceAll(/^(?: {4})+/gm, (spaces) => spaces.slice(spaces.length / 2))
    .replaceAll(/ +$/gm, "")
    .replaceAll(/\{@link ([^}]+)\}/g, "`$1`")
    .trim();
  const types = typeNamesIn(code).flatMap((name) =>
    name === owner ? [] : (all.find((each) => each.name === name) ?? []),
  );
  const links = types.length === 0 ? [] : [`Types: ${types.map(link).join(", ")}`];
  return [`\`\`\`ts\n${code}\n\`\`\``, ...prose(DOC_COMMENT.exec(text)?.[1] ?? ""), ...links];
}

/** Converts a doc comment to Markdown paragraphs, one for each tag. */
function prose(comment: string): readonly string[] {
  return comment
    .replaceAll(/^ *\* ?/gm, "")
    .replaceAll(/\{@link\s+([^}]+)\}/g, "`$1`")
    .split(/(?<=\s)(?=@(?:param|returns|throws|default|example)\s)/)
    .map((part) =>
      part
        .replace(/^@param (\w+)/, "**`$1`:**")
        .replace(/^@throws \{(\w+)\}/, "**Throws** `$1`:")
        .replace(/^@returns/, "**Returns**")
        .replace(/^@default/, "**Default:**")
        .replace(/^@example/, "")
        .trim(),
    )
    .filter((part) => part !== "");
}
