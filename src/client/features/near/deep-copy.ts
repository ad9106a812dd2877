// Deep copy of plain trees of objects, arrays and primitives. Several times faster than decoding the bytes
// again.

/** Deeper values are not copied; the near cache decodes them again for each read. */
const DEPTH_MAX = 16;

/** V8's sizes, rounded up: an object or array, a boxed number or a string's header, and a reference. */
const OBJECT_BYTES = 64;
const PRIMITIVE_BYTES = 24;
const POINTER_BYTES = 8;
/** A property's name and hidden class, which objects with the same names in the same order share. */
const PROPERTY_BYTES = 192;
/** V8 keeps an object with more properties as a hash table of its own. */
const SHARED_PROPERTIES_MAX = 16;
/** V8 keeps integer names in an array, which can have this many holes before each. */
const HOLES_MAX = 1_024;

/** A high estimate of the heap that a copy takes; Infinity if {@link copyOf} cannot copy the value. */
export function copyBytesOf(value: unknown, shapes = new Set<string>(), depth = 0): number {
  if (typeof value === "string") return PRIMITIVE_BYTES + 2 * value.length;
  if (typeof value !== "object" || value === null) return PRIMITIVE_BYTES;
  if (depth === DEPTH_MAX) return Number.POSITIVE_INFINITY;
  let bytes = OBJECT_BYTES;
  if (!Array.isArray(value)) {
    if (Object.getPrototypeOf(value) !== Object.prototype || Object.hasOwn(value, "__proto__"))
      return Number.POSITIVE_INFINITY;
    bytes += nameBytesOf(Object.keys(value), shapes);
  }
  for (const item of Object.values(value)) bytes += POINTER_BYTES + copyBytesOf(item, shapes, depth + 1);
  return bytes;
}

function nameBytesOf(names: readonly string[], shapes: Set<string>): number {
  const indexMax = names.reduce((max, name) => (Number(name) > max ? Number(name) : max), -1);
  const shape = names.join();
  if (indexMax < 0 && names.length <= SHARED_PROPERTIES_MAX && shapes.has(shape)) return 0;
  shapes.add(shape);
  const holes = Math.min(Math.ceil(indexMax) + 1, HOLES_MAX * names.length);
  return PROPERTY_BYTES * names.length + 2 * shape.length + 2 * POINTER_BYTES * holes;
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
