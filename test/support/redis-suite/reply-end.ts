// Finds the end of a Redis protocol reply, for tests that read raw bytes.

/** Returns the index after the reply that starts at `at`, or 0 if it is incomplete. `text` is Latin-1. */
export function replyEnd(text: string, at: number): number {
  const lineEnd = text.indexOf("\r\n", at);
  if (lineEnd < 0) return 0;
  const [type, count] = [text[at]!, Number(text.slice(at + 1, lineEnd))];
  if ("$=".includes(type)) {
    const end = lineEnd + 2 + (count < 0 ? 0 : count + 2);
    return end <= text.length ? end : 0;
  }
  if (!"*%~>".includes(type)) return lineEnd + 2;
  let end = lineEnd + 2;
  for (let left = type === "%" ? 2 * count : count; left > 0; left--) {
    end = replyEnd(text, end);
    if (end === 0) return 0;
  }
  return end;
}
