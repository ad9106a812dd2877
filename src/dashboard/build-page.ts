// Bundles the dashboard's script, style and HTML into one file, and builds its Content Security Policy: only
// this script, this style, and requests to the node that served it.

import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { build, type Metafile } from "esbuild";

export interface Page {
  readonly html: string;
  /** Value of the `content-security-policy` response header. */
  readonly policy: string;
}

const FOLDER = join(dirname(fileURLToPath(import.meta.url)), "page");

/** Returns the dashboard and its input files, from which the build lists the bundled packages' licences. */
export async function buildPage(): Promise<{ readonly page: Page; readonly inputs: Metafile["inputs"] }> {
  const { outputFiles, metafile } = await build({
    // Makes the input paths relative to the package root, where the licences are looked up.
    absWorkingDir: join(FOLDER, "..", "..", ".."),
    entryPoints: ["main.ts", "page.css"].map((file) => join(FOLDER, file)),
    outdir: FOLDER,
    ...{ bundle: true, minify: true, metafile: true, write: false, logLevel: "warning" },
    ...{ format: "iife", platform: "browser", target: "es2022" },
  });
  const textOf = (end: string) => outputFiles.find(({ path }) => path.endsWith(end))!.text.trim();
  const [script, style] = [textOf(".js"), textOf(".css")];
  const html = readFileSync(join(FOLDER, "page.html"), "utf8")
    .replace("/* style */", () => style)
    .replace("/* script */", () => script);
  const rules = [
    "default-src 'none'",
    `script-src '${digestOf(script)}'`,
    `style-src '${digestOf(style)}'`,
    "connect-src 'self'",
    "img-src data:",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
  ];
  return { page: { html, policy: rules.join("; ") }, inputs: metafile.inputs };
}

function digestOf(text: string): string {
  return `sha256-${createHash("sha256").update(text).digest("base64")}`;
}
