// The same text as editors and shells of Windows, Unix and old Macs save it.

/** Returns the bytes of the text in each file encoding, keyed by a description of the encoding. */
export function savedForms(text: string): Readonly<Record<string, Uint8Array>> {
  const marked = `\u{feff}${text}`;
  const windows = text.replaceAll("\n", "\r\n");
  return {
    "UTF-8 with a byte order mark": Buffer.from(marked, "utf8"),
    "UTF-16 as PowerShell writes it": Buffer.from(`\u{feff}${windows}`, "utf16le"),
    "UTF-16 without a mark": Buffer.from(text, "utf16le"),
    "UTF-16, big end first": Buffer.from(marked, "utf16le").swap16(),
    "UTF-16, big end first, without a mark": Buffer.from(text, "utf16le").swap16(),
    "Windows line ends": Buffer.from(windows),
    "Windows line ends, converted twice": Buffer.from(text.replaceAll("\n", "\r\r\n")),
    "the line ends of old Macs": Buffer.from(text.replaceAll("\n", "\r")),
    "the Ctrl-Z that joining files adds": Buffer.from(`${windows}\u{1a}`),
    "no end of its last line": Buffer.from(text.trimEnd()),
  };
}
