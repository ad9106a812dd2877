// Encodes and decodes errors as values. Their class, message and cause are preserved, as are properties such
// as `code` and `status`, and the errors of an AggregateError. The stack is not: it names files on the
// machine that stored the error.

export interface ErrorParts {
  readonly name: string;
  readonly message: unknown;
  readonly cause: unknown;
  /** The errors of an AggregateError; `undefined` for other classes. */
  readonly errors: unknown;
  /** The enumerable own properties, such as `code`. */
  readonly fields: Readonly<Record<string, unknown>>;
  /** The name of the built-in class, such as `TypeError`, that the error is an instance of. */
  readonly className: string;
}

const BUILT_IN = [Error, EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError];
const CLASSES = new Map<unknown, (typeof BUILT_IN)[number]>(BUILT_IN.map((each) => [each.name, each]));
const AGGREGATE = "AggregateError";

/** Error properties that are stored separately from `fields`, or not at all. */
const NO_FIELDS: ReadonlySet<string> = new Set(["message", "cause", "errors", "stack", "__proto__"]);

export function partsOfError(error: Error): ErrorParts {
  const { name, message, cause, errors } = error as Error & { readonly errors?: unknown };
  const className = classNameOf(error);
  const fields = Object.entries(error).filter(([key]) => !NO_FIELDS.has(key));
  return {
    name: String(name),
    message,
    cause,
    errors: className === AGGREGATE ? errors : undefined,
    fields: Object.fromEntries(fields),
    className,
  };
}

/**
 * Converts an error to the array that is stored. Its first three items are the name,
 * message and cause. Further items are added only if needed. Properties for which `isLeftOut` is true are
 * omitted.
 */
export function packError(error: Error, isLeftOut: (part: string) => boolean): unknown[] {
  const { name, message, cause, errors, fields, className } = partsOfError(error);
  const kept = Object.entries(fields).filter(([key]) => !isLeftOut(key));
  const isPlain = kept.length === 0 && errors === undefined && (className === name || className === "Error");
  if (isPlain) return [name, message, cause];
  return [name, message, cause, className, Object.fromEntries(kept), isLeftOut("errors") ? [] : errors];
}

/** The inverse of {@link packError}. @throws {TypeError} when `packed` is not an array */
export function unpackError(packed: unknown): Error {
  if (!Array.isArray(packed)) throw new TypeError("A stored error must be an array of its name and message");
  const [name, message, cause, className = name, fields = {}, errors = []] = packed;
  const options = cause === undefined ? undefined : { cause };
  const error =
    className === AGGREGATE
      ? new AggregateError(errors, message, options)
      : new (CLASSES.get(className) ?? Error)(message, options);
  // Uses `defineProperty`, not assignment: stored data is untrusted and must not trigger a setter.
  const define = (key: string, value: unknown, enumerable: boolean): void => {
    Object.defineProperty(error, key, { value, enumerable, writable: true, configurable: true });
  };
  for (const [key, value] of Object.entries(fields)) define(key, value, true);
  if (error.name !== name) define("name", name, false);
  return error;
}

/** Returns the name of the error's built-in class. `instanceof` would miss errors from a `vm` context. */
function classNameOf(error: Error): string {
  let prototype: { readonly constructor?: { readonly name?: unknown } } | null = Object.getPrototypeOf(error);
  for (; prototype !== null; prototype = Object.getPrototypeOf(prototype)) {
    const name = prototype.constructor?.name;
    if (name === AGGREGATE || CLASSES.has(name)) return name as string;
  }
  return "Error";
}
