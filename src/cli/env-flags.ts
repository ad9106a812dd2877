// Boolean flags from environment variables.

/** Returns whether the variable is set to anything but "", "0", "false", "no" or "off". */
export function isFlagSet(name: string): boolean {
  const text = process.env[name]?.trim() ?? "";
  return text !== "" && !["0", "false", "no", "off"].includes(text.toLowerCase());
}
