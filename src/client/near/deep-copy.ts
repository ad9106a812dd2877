// Deep copy of plain trees of objects, arrays and primitives. Several times faster than decoding the bytes
// again.

/** Deeper values are not copied; the near cache decodes them again for each read. */
const DEPTH_MAX = 16;

/** Whether {@link copyOf} can copy the value. */
export function isPlainTree(value: unknown, depth = 0): boolean {
  if (typeof value !== "object" || value === null) return true;
  if (depth === DEPTH_MAX) return false;
  if (Array.isArray(value)) return value.every((item) => isPlainTree(item, depth + 1));
  if (Object.getPrototypeOf(value) !== Object.prototype || Object.hasOwn(value, "__proto__")) return false;
  return Object.values(value).every((item) => isPlainTree(item, depth + 1));
}

/** Returns a deep copy that the caller may modify. */
export function copyOf<T>(value: T): T {
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) {
    const items = value.slice();
    for (let index = 0; index < items.length; index++) {
      const item: unknown = items[index];
      if (typeof item === "object" && item !== null) items[index] = copyOf(item);
    }
    return items as T;
  }
  const copy = { ...value } as Record<string, unknown>;
  for (const name in copy) {
    const item = copy[name];
    if (typeof item === "object" && item !== null) copy[name] = copyOf(item);
  }
  return copy as T;
}
