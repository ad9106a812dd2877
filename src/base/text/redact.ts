// Keeps secrets out of messages that quote a rejected setting. Where the secret stands in a mistyped URL is
// unknown, so the whole value is hidden.

/** Minimum secret length: 128 bits if random. A shorter secret can be guessed from a recorded handshake. */
export const SECRET_BYTES_MIN = 16;

const HIDDEN = "***";
/** Marks a URL or a connection string: "=", "%", or a colon that is not followed by a port. */
const URL_SYNTAX = /[=%]|:(?!\d{1,6}(?:,|$))/;

/** Returns the text, or `***` if it may be a URL with credentials. */
export function redact(text: string): string {
  return text.includes("@") || (text.length > SECRET_BYTES_MIN && URL_SYNTAX.test(text)) ? HIDDEN : text;
}

/** Returns the name of a file that cannot be read, or `***` if it looks like the secret or key itself. */
export function redactFileName(name: string): string {
  const isContent = /^[^./\\]+$|=$|\n|-----BEGIN|:\/\//.test(name);
  return isContent && name.length >= SECRET_BYTES_MIN ? HIDDEN : name;
}
