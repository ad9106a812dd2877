// Boolean flags from environment variables.

/** Returns whether the variable is set to anything but "", "0", "false" or "no". */
export function isFlagSet(name: string): boolean {
  const text = process.env[name] ?? "";
  return text !== "" && !["0", "false", "no"].includes(text.toLowerCase());
}
