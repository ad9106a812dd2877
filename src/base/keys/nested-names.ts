// How a key of a nested namespace is named in the namespaces around it.
//
// A nested namespace's stored prefix (`client/calls/namespaces.ts`) does not begin with its parent's. In the
// parent, its keys have the name that they would have in any view:
//
//   stored               in the namespace acme
//   %ns/acme/eu:key      %ns/acme:%ns/eu:key
//   %ns/acme/v%/eu:key   %ns/acme:v%ns/eu:key
//
// A prefix contains a key if one of these names begins with it. That one rule serves `clear`, `keys`,
// `watch`, exports and permissions. Redis patterns see only stored names.

export const NAMESPACE_MARK = "%ns/";
/**
 * Begins a path that was too long, and is stored as its digest. The name then hides the parent, so each entry
 * has a tag that consists of the parent's prefix and this text.
 */
export const DIGEST_PATH = `${NAMESPACE_MARK}%=`;

/** A view's prefix and a namespace's path have at most 100 bytes each. */
const NAMESPACE = /^.{0,100}?%ns\/[^:]{1,100}:/s;
const ESCAPED = /%(?:25|2F|3A|7B|7D)/g;
/** A namespace's prefix without its colon, a view's prefix, and a key of a namespace made from that view. */
const OUTER_NAME = /^((?:(?!%ns\/).)*%ns\/[^:]*[^%:]):((?:(?!%ns\/).)*)%ns\/([^/:]*[^%/:](?:\/[^:]*)?:.*)$/s;

/** Whether the prefix contains the key. Given another prefix, whether it contains all keys of that one. */
export function isWithin(key: string, prefix: string): boolean {
  return nameWithin(key, prefix) !== undefined;
}

/** Returns the name of the key that begins with the prefix; `undefined` if the prefix does not contain it. */
export function nameWithin(key: string, prefix: string): string | undefined {
  if (key.startsWith(prefix)) return key;
  return prefix.includes(NAMESPACE_MARK) ? namesOf(key).find((name) => name.startsWith(prefix)) : undefined;
}

/** Returns the key as it is stored, and its name in each namespace around its own. */
export function namesOf(key: string): readonly string[] {
  const names = [key];
  const mark = key.indexOf(NAMESPACE_MARK);
  if (mark === -1) return names;
  const end = key.indexOf(":", mark);
  for (let at = key.indexOf("/", mark + NAMESPACE_MARK.length); at !== -1 && at < end; ) {
    const next = key.indexOf("/", at + 1);
    // A part of the path that ends in "%" is a view's prefix, and belongs to the part after it.
    const hasView = next !== -1 && next < end && key[next - 1] === "%";
    const view = hasView ? key.slice(at + 1, next - 1).replaceAll(ESCAPED, decodeURIComponent) : "";
    names.push(`${key.slice(0, at)}:${view}${NAMESPACE_MARK}${key.slice((hasView ? next : at) + 1)}`);
    at = hasView ? key.indexOf("/", next + 1) : next;
  }
  return names;
}

/** Returns the stored prefix of the key's namespace; "" if it is in none. */
export function namespaceOf(key: string): string {
  return NAMESPACE.exec(key)?.[0] ?? "";
}

/** Returns the names of the views and namespaces that lead to a namespace, given its stored prefix. */
export function pathOf(namespace: string): readonly string[] {
  const mark = namespace.indexOf(NAMESPACE_MARK);
  const path = namespace.slice(mark + NAMESPACE_MARK.length, -1).split("/");
  const names = path.map((part) => part.replace(/%$/, "").replaceAll(ESCAPED, decodeURIComponent));
  return mark === 0 ? names : [namespace.slice(0, mark), ...names];
}

/** The inverse of {@link namesOf}: returns the stored form of a key's name in a namespace. */
export function storedName(name: string): string {
  if (name.indexOf(NAMESPACE_MARK) === name.lastIndexOf(NAMESPACE_MARK)) return name;
  const [, parent, view = "", rest] = OUTER_NAME.exec(name) ?? [];
  return parent === undefined ? name : `${parent}/${pathOfView(view)}${rest}`;
}

/** Returns the text with which all stored keys within the prefix begin. */
export function storedStartOf(prefix: string): string {
  const mark = prefix.indexOf(NAMESPACE_MARK);
  const end = mark === -1 ? -1 : prefix.indexOf(":", mark);
  return end === -1 ? prefix : prefix.slice(0, end);
}

/** Returns the part of a path that stands for a view between two namespaces. */
export function pathOfView(prefix: string): string {
  return prefix === "" ? "" : `${escaped(prefix)}%/`;
}

export function escaped(name: string): string {
  return name.replaceAll(/[%/:{}]/g, encodeURIComponent);
}
