// Names that are looked up with every call, such as ids and addresses of members. A decoder hands out slices
// of one long text, and the engine leaves compiled code to compare a slice with anything. Of the names of
// properties it keeps one copy each, and compares those by their address.

/** The same text, as the engine's one copy of it. */
export function interned<T extends string>(text: T): T {
  const holder: Record<string, true> = Object.create(null);
  holder[text] = true;
  return Object.keys(holder)[0] as T;
}
