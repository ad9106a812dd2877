// Tests how the benchmarks choose a Redis or Valkey program. The PATH holds stubs that print a version.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { findRedis } from "../../../src/benchmarks/peers/find-redis-server.ts";

const root = mkdtempSync(join(tmpdir(), "ringhold-redis-program-"));
afterAll(() => rmSync(root, { recursive: true }));

function folderWith(program: string, version: string): string {
  const folder = mkdtempSync(join(root, "bin-"));
  writeFileSync(join(folder, program), `#!/bin/sh\necho "${version} sha=0:0"\n`, { mode: 0o755 });
  return folder;
}

describe.skipIf(process.platform === "win32")("findRedis", () => {
  const valkey = folderWith("valkey-server", "Valkey server v=9.1.0");
  const redis = folderWith("redis-server", "Redis server v=7.0.15");

  test("prefers Valkey, and else takes Redis", () => {
    expect(findRedis({ PATH: `${redis}:${valkey}` })).toMatchObject({
      title: "Valkey 9.1.0",
      cli: "valkey-cli",
    });
    expect(findRedis({ PATH: redis })).toMatchObject({ title: "Redis 7.0.15", cli: "redis-cli" });
    expect(findRedis({ PATH: root })).toBeUndefined();
  });

  test("takes the server that VALKEY_SERVER names, with the tools beside it", () => {
    const program = findRedis({ PATH: redis, VALKEY_SERVER: join(valkey, "valkey-server") });

    expect(program).toMatchObject({ title: "Valkey 9.1.0", cli: join(valkey, "valkey-cli") });
  });

  test("does not fall back when VALKEY_SERVER is wrong", () => {
    expect(() => findRedis({ PATH: redis, VALKEY_SERVER: join(root, "none") })).toThrow(
      "VALKEY_SERVER must be",
    );
  });
});
