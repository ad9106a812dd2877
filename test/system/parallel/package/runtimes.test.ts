// The client and embedded nodes on Bun and Deno. A runtime's tests are skipped if it is not on the PATH.

import { readFileSync } from "node:fs";
import { describe, expect, type TestContext, test } from "vitest";
import { startNode } from "../../../../src/index.ts";
import { Application, type Variables } from "../../../support/application.ts";
import { AUTHORITY, NODE_CERTIFICATE, NODE_KEY } from "../../../support/certificates.ts";
import { closedAddress } from "../../../support/closed-address.ts";
import { hasProgram } from "../../../support/programs.ts";

const SECRET = "a secret/of sixteen bytes";
const TLS = { ca: AUTHORITY, cert: NODE_CERTIFICATE, key: NODE_KEY };
const OFFLINE = { DENO_NO_UPDATE_CHECK: "1", DO_NOT_TRACK: "1" };
/** On a busy machine, three nodes in one process do delay each other, and say so. */
const BUSY_LOOP_WARNING = /^.*This process's busy event loop.*\n(?:.*--trace-warnings.*\n)?/gm;

const RUNTIMES = [
  { runtime: "bun", flags: ["--no-install"], withTls: /^ok\n$/ },
  { runtime: "deno", flags: ["run", "--allow-all"], withTls: /CacheError: Cannot use TLS/ },
];

for (const { runtime, flags, withTls } of RUNTIMES) {
  /** Runs a file of `programs` in an application that depends on the package. Resolves to its output. */
  async function outputOf(context: TestContext, name: string, variables: Variables): Promise<string> {
    const app = new Application(context);
    app.write("package.json", '{ "dependencies": { "ringhold": "*" } }');
    app.write(name, readFileSync(new URL(`programs/${name}`, import.meta.url), "utf8"));
    const started = app.start(
      [...flags, name],
      { ...OFFLINE, NO_COLOR: "1", HOME: app.folder, ...variables },
      runtime,
    );
    await started.ended;
    return started.output;
  }

  async function clientOutput(context: TestContext, tls?: typeof TLS): Promise<string> {
    const node = await startNode({
      listen: "127.0.0.1:0",
      memory: "32mb",
      logLevel: "silent",
      secret: SECRET,
      tls,
    });
    context.onTestFinished(() => node.stop());
    const url = node.url.replace("//", `//:${encodeURIComponent(SECRET)}@`);
    return outputOf(context, "client.mjs", {
      CLUSTER_URL: url,
      CLOSED: await closedAddress(),
      CA: tls?.ca ?? "",
    });
  }

  describe.runIf(await hasProgram(runtime, ["--version"]))(`On ${runtime}`, () => {
    test("the client works", async (context) => {
      expect(await clientOutput(context)).toBe("ok\n");
    });

    test("the client uses TLS, or says that it cannot", async (context) => {
      expect(await clientOutput(context, TLS)).toMatch(withTls);
    });

    test("ringhold/testing kills a node, and lets the program exit", async (context) => {
      expect(await outputOf(context, "test-cluster.mjs", {})).toBe("ok\n");
    });

    test("embedded nodes form a cluster, and keep their keys when one stops", async (context) => {
      expect((await outputOf(context, "nodes.mjs", {})).replaceAll(BUSY_LOOP_WARNING, "")).toBe("ok\n");
    });
  });
}
