// String interning for names that every call looks up, such as member IDs and addresses. Decoded strings are
// often slices of a longer string. V8 compares slices slowly, but compares interned strings by pointer. To
// make V8 intern a string, this module uses the string as a property name.

/** Returns the engine's interned copy of the string. */
export function interned<T extends string>(text: T): T {
  const holder: Record<string, true> = Object.create(null);
  holder[text] = true;
  return Object.keys(holder)[0] as T;
}
