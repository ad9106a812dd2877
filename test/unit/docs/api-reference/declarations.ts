// Reads the public declarations from the .d.ts files that the compiler emits.
//
// TypeScript 7 has no stable compiler API, which generators such as TypeDoc need. The emitted files are
// regular enough to split by indentation: a statement starts in column 0, and a member of a class in column
// 4.

import { readFileSync } from "node:fs";
import { join, posix } from "node:path";

/** A class, interface, type, function or constant, with all its overloads. */
export interface Declaration {
  readonly name: string;
  /** Relative to `src` and without an extension, such as `client/cache`. */
  readonly module: string;
  readonly isExported: boolean;
  /** Whether the entry point exports it as a value, so that programs can call or construct it. */
  readonly isValue: boolean;
  /** Each statement with its doc comment. */
  readonly statements: readonly string[];
}

const HEAD = /^(export )?(?:default |declare |abstract )*(?:class|interface|type|function|const) (\w+)/m;
/** A doc comment before `|` belongs to a member of a union, and starts no statement. */
const STATEMENT_START =
  /(?<=[;}]\n)(?=\/\*\*(?:(?!\*\/)[\s\S])*\*\/(?!\s*\|)|export |import |declare |interface |type )/;
const IMPORT = /^(?:import|export) (type )?\{([^}]*)\} from "(\.[^"]+)\.[jt]s";/gm;
/** Matches class members to omit: private ones, and internal ones whose whole doc comment is `Use ...`. */
const HIDDEN_MEMBER = /^ {4}(?:#private;|private .*|\/\*\* Use .*\*\/\n {4}constructor\([\s\S]*?\);)\n/gm;
const CONSTRUCTOR = /^(?: {4}\/\*\*(?:(?!\*\/)[\s\S])*\*\/\n)? {4}constructor\([\s\S]*?\);\n/gm;

/** The emitted declarations of `src`. */
export class Declarations {
  readonly #folder: string;

  constructor(folder: string) {
    this.#folder = folder;
  }

  /** Returns what an entry point exports, followed by the other declarations that those mention. */
  of(entry: string): readonly Declaration[] {
    const text = this.#read(entry);
    const reexports = [...text.matchAll(IMPORT)].filter(([line]) => line.startsWith("export"));
    const own = text.split(STATEMENT_START).map((statement) => HEAD.exec(statement));
    const exported = [
      ...reexports.flatMap(([, typeOnly, names]) =>
        namesIn(names!).map((name) => `${typeOnly ?? ""}${name}`),
      ),
      ...new Set(own.flatMap((head) => (head?.[1] === undefined ? [] : [head[2]!]))),
    ];
    const found = exported.map((each) => {
      const declaration = this.#find(entry, each.replace("type ", ""), !each.startsWith("type "));
      if (declaration === undefined) throw new Error(`Cannot find the declaration of ${each} in ${entry}`);
      return { ...declaration, isExported: true };
    });
    // This is a work list: the loop also visits the declarations that it appends to `found`.
    for (const { module, statements } of found) {
      for (const name of typeNamesIn(statements.join(""))) {
        const other = this.#find(module, name, false);
        const isNew = other && !found.some((each) => each.name === name && each.module === other.module);
        if (isNew) found.push(other);
      }
    }
    return found;
  }

  /** Follows imports to the module that declares the name. `undefined` for globals and other packages. */
  #find(module: string, name: string, isValue: boolean): Declaration | undefined {
    const text = this.#read(module);
    const statements = text
      .split(STATEMENT_START)
      .filter((statement) => HEAD.exec(statement)?.[2] === name)
      .map((statement) => statement.replaceAll(HIDDEN_MEMBER, ""))
      .map((statement) => (isValue ? statement : statement.replaceAll(CONSTRUCTOR, "")));
    if (statements.length > 0) return { name, module, isExported: false, isValue, statements };
    const source = [...text.matchAll(IMPORT)].find(([, , names]) =>
      namesIn(names!).some((each) => each.replace("type ", "") === name),
    );
    return source && this.#find(posix.join(posix.dirname(module), source[3]!), name, isValue);
  }

  #read(module: string): string {
    return readFileSync(join(this.#folder, `${module}.d.ts`), "utf8");
  }
}

/** Returns the capitalized names in a piece of code, outside its comments and strings. */
export function typeNamesIn(code: string): readonly string[] {
  return [...new Set(code.replaceAll(/\/\*[\s\S]*?\*\/|"[^"\n]*"/g, "").match(/\b[A-Z]\w+/g))];
}

function namesIn(list: string): readonly string[] {
  return list.split(",").flatMap((name) => name.trim() || []);
}
