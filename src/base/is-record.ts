// Tells an object of named values, such as options, from other objects. A Date, a RegExp, a Map or a promise
// has no properties to list, and would pass for an empty one.

/** Whether the value is a plain object, or an instance with properties of its own that is no collection. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  if (typeof value !== "object" || value === null) return false;
  if (isPlainObject(value)) return true;
  const isWrapper = Symbol.iterator in value || Symbol.asyncIterator in value || "then" in value;
  return !isWrapper && Object.keys(value).length > 0;
}

/** Whether the object has no class. One from another `vm` context has another `Object.prototype`. */
export function isPlainObject(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === Object.prototype || prototype === null || Object.getPrototypeOf(prototype) === null;
}

/** Drops the options whose value is `undefined`, so that they count as not given. */
export function defined<T extends object>(options: T): { [Name in keyof T]: Exclude<T[Name], undefined> } {
  return Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined)) as never;
}
