// `ringhold dashboard`: prints the dashboard URL of a reachable node and opens it in a browser.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { Command } from "commander";
import { shellWord } from "../../base/text/shell-word.ts";
import { type ConnectionOptions, httpOptions, withConnectionOptions } from "../connection.ts";
import { option } from "../options.ts";
import { fetchFirstStatus } from "../output/fetch-cluster-status.ts";
import { printMessage, printResult } from "../output/output.ts";

interface DashboardOptions extends ConnectionOptions {
  readonly print?: boolean;
}

/** Per platform, the command that opens a URL in the default browser. The URL is appended. */
const OPENERS: Partial<Record<NodeJS.Platform, readonly [program: string, ...args: string[]]>> = {
  darwin: ["open"],
  win32: ["rundll32", "url.dll,FileProtocolHandler"],
};

export function dashboardCommand(): Command {
  return withConnectionOptions(new Command("dashboard").description("open the dashboard in a browser"))
    .addOption(option("--print", "only print the dashboard's URL"))
    .action(open);
}

async function open(options: DashboardOptions): Promise<void> {
  const http = httpOptions(options);
  const { address } = await fetchFirstStatus(options.server.seeds, http);
  const url = `${http.tls === undefined ? "http" : "https"}://${address}/`;
  printResult(options, { url }, url);
  if (http.secret !== undefined && !options.json) {
    const flag = options.secretFile === undefined ? "" : ` --secret-file ${shellWord(options.secretFile)}`;
    const login = `\`default\` with the password that \`ringhold secret password dashboard${flag}\` prints`;
    printMessage(`log in as ${options.user ?? login}`);
  }
  if (options.json || options.print) return;
  if (!(await opens(url))) printMessage("no browser could be opened here: open the address yourself");
}

async function opens(url: string): Promise<boolean> {
  const [program, ...args] = OPENERS[process.platform] ?? ["xdg-open"];
  const child = spawn(program, [...args, url], { stdio: "ignore", detached: true });
  child.unref();
  return once(child, "spawn").then(
    () => true,
    () => false,
  );
}
