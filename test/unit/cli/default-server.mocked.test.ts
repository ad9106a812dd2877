// Which cache a command without `--server` uses. The default port is that of another project's node.

import { chownSync, mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, beforeEach, expect, test, vi } from "vitest";
import { DEFAULT_PORT } from "../../../src/base/connection/address.ts";
import { findLocalCaches } from "../../../src/hosting/find-local-cache.ts";
import { startNode } from "../../../src/index.ts";
import { identifyProcess } from "../../../src/io/os/os-process.ts";
import { findStateDirectory } from "../../../src/local/find-local-cluster.ts";
import { scanNodes } from "../../../src/local/node-scan.ts";
import { StateDirectory } from "../../../src/local/state-directory.ts";
import { IS_QUICK_TIER } from "../../support/budget.ts";
import { ringhold } from "../../support/run-command.ts";

vi.mock("../../../src/base/connection/address.ts", async (original) => {
  const { findFreePorts } = await import("../../../src/local/free-port.ts");
  return { ...(await original()), DEFAULT_PORT: (await findFreePorts(1))[0] };
});
vi.mock("../../../src/hosting/find-local-cache.ts");
vi.mock("../../../src/local/node-scan.ts", { spy: true });

const DEFAULT = `127.0.0.1:${DEFAULT_PORT}`;
const shop = await startNode({ listen: DEFAULT });
const blog = await startNode({ listen: "127.0.0.1:0" });
let root: string;
let state: StateDirectory;

beforeEach(async () => {
  root = realpathSync(mkdtempSync(join(tmpdir(), "ringhold my blog-")));
  mkdirSync(join(root, ".git"));
  state = new StateDirectory(join(root, ".ringhold"));
  vi.mocked(findLocalCaches).mockResolvedValue([]);
  vi.mocked(scanNodes).mockReturnValue([]);
  await Promise.all([shop.cache().set("owner", "shop"), blog.cache().set("owner", "blog")]);
});
afterEach(() => rmSync(root, { recursive: true }));
afterAll(() => Promise.all([shop.stop(), blog.stop()]));

function remember(process = identifyProcess(globalThis.process.pid)): void {
  const nodes = [{ name: "node-1", port: Number(new URL(blog.url).port), process }];
  state.write({ format: 1, id: "blog", basePort: 0, nodeArguments: [], nodes });
}

function within(folder: string, line: string) {
  mkdirSync(join(root, folder), { recursive: true });
  return ringhold(line.split(" "), { cwd: join(root, folder) });
}

test("clear in a subfolder empties the project's cluster, and not the one at the default address", async () => {
  remember();

  expect(await within("src/pages", "clear --yes")).toMatchObject({ code: 0, stdout: "OK\n", stderr: "" });

  expect([await shop.cache().get("owner"), await blog.cache().get("owner")]).toEqual(["shop", undefined]);
});

test.each([
  ["was stopped", () => state.clear()],
  ["was killed", () => remember({ pid: process.pid, startTime: "another" })],
  ["has a damaged state", () => writeFileSync(join(state.path, "cluster.json"), "{")],
])(
  "clear and del refuse, and get says whom it asks, when the project's cluster %s",
  { skip: IS_QUICK_TIER },
  async (_, end) => {
    remember();
    end();

    for (const line of ["clear --yes", "clear --prefix o", "del owner", "invalidate t"])
      expect(await within("src", line)).toMatchObject({
        ...{ code: 2, stdout: "" },
        stderr: expect.stringMatching(`^error: Nothing was changed.* --server ${DEFAULT}\n$`),
      });
    expect(await within("src", "get owner")).toMatchObject({
      stdout: "shop\n",
      stderr: `note: the local cluster in ${state.path} is not running: using ${DEFAULT}\n`,
    });
    expect((await within("src", "plan --keys 1k")).stderr).toBe("");
    expect(await within("src", `clear --yes --server ${DEFAULT}`)).toMatchObject({ code: 0, stderr: "" });
  },
);

test("a repository within the project uses the default address, except for clear and invalidate", async () => {
  remember();
  mkdirSync(join(root, "other", ".git"), { recursive: true });

  expect(await within("other/src", "get owner")).toMatchObject({ stdout: "shop\n", stderr: "" });
  for (const line of ["clear --yes", "invalidate t"])
    expect(await within("other/src", line)).toMatchObject({
      code: 2,
      stderr: expect.stringContaining(`--server ${DEFAULT}`),
    });
  expect(await within("other/src", "del owner")).toMatchObject({ code: 0, stdout: "1\n" });
});

test("set refuses the default address when another project's local cluster has it", async () => {
  vi.mocked(scanNodes).mockReturnValue([{ address: DEFAULT, stateDirectory: "/shop/.ringhold" } as never]);

  expect(await within("src", "set owner me")).toMatchObject({
    code: 2,
    stderr: expect.stringContaining("/shop/.ringhold"),
  });
});

test.each([
  ...[
    "clear --yes",
    "del owner",
    "invalidate t",
    "set owner me",
    "incr n",
    "touch owner 1",
    "lock job true",
    "snapshot import -",
  ],
  ...["member remove node-1", "member set node-1 --weight 2"],
  ...["stop", "add", "kill node-1", "pause node-1", "restart node-1", "remove node-1"].map(
    (verb) => `cluster ${verb}`,
  ),
])("%s refuses a cluster above the package, and names it", async (line) => {
  // Commands that signal a node must find no process, even if they do not refuse.
  remember(line.startsWith("cluster") ? { pid: process.pid, startTime: "another" } : undefined);
  mkdirSync(join(root, "api"));
  writeFileSync(join(root, "api", "package.json"), "{}");

  expect(await within("api", line)).toMatchObject({
    code: 2,
    stderr: expect.stringContaining(`${state.path} is outside this package`),
  });
});

test("a package's local cache is preferred to a cluster above the package, but not to one in it", async () => {
  remember();
  mkdirSync(join(root, "api"));
  for (const folder of ["", "api"]) writeFileSync(join(root, folder, "package.json"), "{}");
  expect((await within("api", "get owner")).stdout).toBe("blog\n");

  vi.mocked(findLocalCaches).mockResolvedValue([{ address: DEFAULT } as never]);

  expect((await within("api", "get owner")).stdout).toBe("shop\n");
  expect((await within("src", "get owner")).stdout).toBe("blog\n");
});

test.runIf(process.getuid?.() === 0)("another user's state directory is not used", async () => {
  remember();
  chownSync(state.path, 12_345, 12_345);

  expect((await within("src", "get owner")).stdout).toBe("shop\n");
});

test("findStateDirectory finds none when the working directory has been deleted", () => {
  vi.spyOn(process, "cwd").mockImplementationOnce(() => {
    throw new Error("ENOENT");
  });

  expect(findStateDirectory()).toBeUndefined();
});
