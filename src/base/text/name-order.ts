// The order in which people expect names. Protocols use `compareIds`, which all nodes must agree on.

/** Compares names with their numbers by value: node-2 comes before node-10. */
export function compareNames(a: string, b: string): number {
  const [left, right] = [padded(a), padded(b)];
  return left === right ? Number(a > b) - Number(a < b) : left < right ? -1 : 1;
}

/** Returns a copy of the members, ordered by {@link compareNames}. */
export function byName<Member extends { readonly id: string }>(members: readonly Member[]): Member[] {
  return [...members].sort((a, b) => compareNames(a.id, b.id));
}

function padded(name: string): string {
  return name.replaceAll(/\d+/g, (digits) => digits.padStart(20, "0"));
}
