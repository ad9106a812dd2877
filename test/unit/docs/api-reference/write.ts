// `npm run docs:api`: regenerates docs/api.

import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../../support/ensure-built.ts";
import { apiPages } from "./pages.ts";

const pages = apiPages();
const folder = join(ROOT, "docs/api");
rmSync(folder, { recursive: true, force: true });
mkdirSync(folder);
for (const [file, text] of pages) writeFileSync(join(folder, file), text);
