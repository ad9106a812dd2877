// The same text as editors and shells of Windows and Unix save it.

/** Returns the bytes of the text in each file encoding, keyed by a description of the encoding. */
export function savedForms(text: string): Readonly<Record<string, Uint8Array>> {
  const marked = `\u{feff}${text}`;
  const windows = text.replaceAll("\n", "\r\n");
  return {
    "UTF-8 with a byte order mark": Buffer.from(marked, "utf8"),
    "UTF-16 as PowerShell writes it": Buffer.from(`\u{feff}${windows}`, "utf16le"),
    "UTF-16, big end first": Buffer.from(marked, "utf16le").swap16(),
    "Windows line ends": Buffer.from(windows),
    "no end of its last line": Buffer.from(text.trimEnd()),
  };
}
