// String interning for names that every call looks up, such as member ids and addresses. A decoder returns
// slices of one long string, and V8 leaves optimised code to compare a slice. It interns property names,
// however, and compares those by pointer.

/** Returns the engine's interned copy of the string. */
export function interned<T extends string>(text: T): T {
  const holder: Record<string, true> = Object.create(null);
  holder[text] = true;
  return Object.keys(holder)[0] as T;
}
