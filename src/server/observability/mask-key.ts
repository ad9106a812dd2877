// Hides keys in metric labels and log lines. A key can be a secret, such as a session ID, and monitoring
// systems keep their data for long and show it to many people.

/** An optional database, then up to three words and a colon, such as `sess:` or `userProfile2:`. */
const NAMESPACE = /^(?:\(db \d+\) )?(?:(?=[\w-]{1,24}:)(?:[A-Za-z][a-z]*[_-]?){1,3}\d?:)?/;

/** Returns the key's namespace and `*`. A first segment that is not made of words may be an ID. */
export function maskKey(described: string): string {
  return `${NAMESPACE.exec(described)?.[0] ?? ""}*`;
}
