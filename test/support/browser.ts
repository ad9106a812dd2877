// Opens the dashboard in a real browser: Debian's `chromium`, if that is installed. A test file that uses it
// must call `closeBrowser` in its hooks.

import { type Browser, chromium, type Page } from "playwright-core";
import { onTestFinished } from "vitest";
import type { ClusterReport } from "../../src/dashboard/node-and-cluster-reports.ts";
import { hasProgram, run } from "./programs.ts";

export const hasBrowser = await hasProgram("chromium", ["--version"]);
if (!hasBrowser)
  console.warn("No chromium here: the page is not tested in a browser (apt-get install chromium)");

/** Flags that keep the browser from contacting any host but the node under test. */
const QUIET = ["--disable-quic", "--no-first-run", "--disable-background-networking"];
const ALONE = ["--disable-component-update", "--disable-sync"];
const PHONE = { viewport: { width: 360, height: 740 }, hasTouch: true, isMobile: true };
/** Only a test that fails waits this long. */
const WAIT_MS_MAX = 120_000;

let browser: Browser | undefined;

interface Opening {
  readonly login?: { readonly username: string; readonly password: string };
  /** Opens the page on a small touch screen. */
  readonly isPhone?: boolean;
  /** Modifies the node's cluster report before the page receives it. */
  readonly report?: (report: ClusterReport) => ClusterReport;
}

/** Opens the dashboard, and collects the page's errors and its requests to other hosts in `problems`. */
export async function open(address: string, { login, isPhone, report }: Opening = {}) {
  const problems: string[] = [];
  browser ??= await launch();
  const context = await browser.newContext({
    ...(login && { httpCredentials: login }),
    ...(isPhone && PHONE),
  });
  context.setDefaultTimeout(WAIT_MS_MAX);
  onTestFinished(() => context.close());
  const page = await context.newPage();
  if (report !== undefined)
    await page.route("**/page/cluster*", async (route) => {
      const told = await fetch(route.request().url()).then(
        (answer) => answer.json(),
        () => undefined,
      );
      if (told === undefined) await route.abort();
      else await route.fulfill({ json: report(told as ClusterReport) });
    });
  page.on("pageerror", ({ message }) => problems.push(message));
  page.on("console", (message) => message.type() === "error" && problems.push(message.text()));
  page.on("request", (request) => {
    if (!/^data:/.test(request.url()) && new URL(request.url()).host !== address)
      problems.push(request.url());
  });
  await page.goto(`http://${address}/`);
  return { page, problems };
}

export const text = (page: Page, selector: string): Promise<string> => page.locator(selector).innerText();
export const degree = (page: Page, wanted: string) =>
  page.locator(`#verdict[data-degree=${wanted}]`).waitFor();

export const shows = (page: Page, selector: string, hasText: string | RegExp): Promise<void> =>
  page.locator(selector, { hasText }).first().waitFor();

/** Makes the page take its tab for hidden or visible. A browser without windows hides no tab by itself. */
export async function setHidden(page: Page, isHidden: boolean): Promise<void> {
  await page.evaluate(`Object.defineProperty(document, "hidden", { value: ${isHidden}, configurable: true });
    document.dispatchEvent(new Event("visibilitychange"))`);
}

export async function closeBrowser(): Promise<void> {
  await browser?.close();
  browser = undefined;
}

async function launch(): Promise<Browser> {
  const executablePath = (await run("sh", ["-c", "command -v chromium"])).trim();
  return await chromium.launch({ executablePath, args: [...QUIET, ...ALONE] });
}
