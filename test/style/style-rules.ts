// The rules of style that Biome does not have. `npm run lint` applies them.

import { posix } from "node:path";
import { at, findAll, isAdapter, type Rule } from "../support/source-rules.ts";

/** Forbids default exports, except in adapters: the libraries that load those dictate their exports. */
const namedExports: Rule = (file) =>
  file.path.startsWith("src/") && !isAdapter(file)
    ? findAll(file, file.code, /\bexport\s+default\b|\bexport\s*=/g, "exports without a name")
    : [];

/** Files of functions, whose one class is only a helper. */
const HELPER_CLASS_FILES: readonly string[] = ["src/core/collections/collection-format.ts"];

/** A file that exports one class has its name. A file with several is named for what they have in common. */
const classNames: Rule = (file) => {
  if (!/^src\/(?:core|client)\//.test(file.path) || HELPER_CLASS_FILES.includes(file.path)) return [];
  const [only, ...others] = file.code.matchAll(/\bexport class (\w+)/g);
  if (only === undefined || others.length > 0) return [];
  return only[1]!.toLowerCase() === posix.basename(file.path, ".ts").replaceAll("-", "")
    ? []
    : [at(file, only.index, `class ${only[1]} does not have the name of its file`)];
};

const oneBarrel: Rule = (file) =>
  file.path.startsWith("src/") &&
  !["src/index.ts", "src/client-only.ts", "src/edge.ts", "src/testing/index.ts"].includes(file.path)
    ? findAll(file, file.code, /\bexport\s+(?:type\s+)?[{*]/g, "re-exports; only src/index.ts may")
    : [];

const opensWithComment: Rule = (file) =>
  /^(?:#!.*\n\s*)?(?:\/\/|\/\*)/.test(file.text) ? [] : [at(file, 0, "does not open with a comment")];

const noAny: Rule = (file) => findAll(file, file.code, /(?<![.\w$#])any\b(?!\s*\??[:(])/g, "says any");

const noIgnores: Rule = (file) => {
  // Tests may use the expect-error directive, to pass values that the types forbid. The directive names are
  // assembled from parts, so that this file does not violate its own rule.
  const names = ["ignore", "nocheck", ...(file.path.startsWith("test/") ? [] : ["expect-error"])];
  const ignore = new RegExp(`@ts-(?:${names.join("|")})\\b`, "g");
  const silent = new RegExp(`${"biome"}-ignore[^:\\n]*(?::\\s*)?$`, "gm");
  return [
    ...findAll(file, file.text, ignore, "turns the compiler off"),
    ...findAll(file, file.text, silent, "turns the linter off without a reason"),
  ];
};

/** The maximum width of a line with a comment. The formatter applies the same limit to code. */
const COMMENT_WIDTH_MAX = 110;

/** Limits the width of comments. Linter directives and lines with a single long word are exempt. */
const narrowComments: Rule = (file) => {
  const without = file.withoutComments.split("\n");
  return file.text.split("\n").flatMap((line, index) => {
    const isFree = line === without[index] || /biome.ignore|^\W*\S+$/.test(line);
    return line.length <= COMMENT_WIDTH_MAX || isFree
      ? []
      : [`${file.path}:${index + 1}: has a comment of more than ${COMMENT_WIDTH_MAX} characters`];
  });
};

export const TEST_RULES: readonly Rule[] = [noAny, noIgnores, narrowComments];
export const SOURCE_RULES: readonly Rule[] = [
  namedExports,
  classNames,
  oneBarrel,
  opensWithComment,
  ...TEST_RULES,
];
