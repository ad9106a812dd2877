// What the benchmarks' SVG charts share: escaping, the document around them, and writing it to a file.

import { writeFileSync } from "node:fs";
import { tell } from "./progress.ts";

interface Frame {
  readonly title: string;
  readonly width: number;
  readonly height: number;
}

/** Escapes text for use in XML content and in double-quoted attributes. */
export function escapeXml(text: string): string {
  return text
    .replaceAll("&", "&amp;")
    .replaceAll("<", "&lt;")
    .replaceAll(">", "&gt;")
    .replaceAll('"', "&quot;");
}

/** Returns a document with these elements on white. Its title takes the top 30 pixels. */
export function svgDocument({ title, width, height }: Frame, elements: readonly string[]): string {
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}" font-family="sans-serif" font-size="12">`,
    `<title>${escapeXml(title)}</title>`,
    `<rect width="${width}" height="${height}" fill="#ffffff"/>`,
    `<text x="16" y="20" font-size="15">${escapeXml(title)}</text>`,
    ...elements,
    "</svg>",
    "",
  ].join("\n");
}

/** Writes the chart and names its file, or says why it cannot. Returns whether it was written. */
export function maybeSaveChart(
  svg: string,
  { svgFile, isJson }: { readonly svgFile: string; readonly isJson: boolean },
): boolean {
  try {
    writeFileSync(svgFile, svg);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    tell(`note: cannot write the chart to ${svgFile} (${code}): name another file with --svg`);
    return false;
  }
  if (!isJson) process.stdout.write(`chart: ${svgFile}\n`);
  return true;
}
