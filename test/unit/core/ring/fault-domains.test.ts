import { describe, expect, test } from "vitest";
import { isZone } from "../../../../src/base/ids.ts";
import { machineZoneOf, toleranceOf } from "../../../../src/core/ring/fault-domains.ts";
import { Ring, ringParameters } from "../../../../src/core/ring/ring.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { member } from "./members.ts";

const hashes = await loadHashes();

function tolerance(hosts: string, zoneOf: (address: string) => string, replicas = 3) {
  const addresses = new Map([...hosts].map((host, index) => [`n${index}`, `${host}.test:${7400 + index}`]));
  const members = [...addresses].map(([id, address]) => ({ ...member(id, 1, zoneOf(address)), address }));
  return toleranceOf(Ring.build(members, ringParameters(replicas), hashes), members);
}

describe("fault domains", () => {
  test("nodes at one host share a zone, whatever their port", () => {
    expect(machineZoneOf("Cache-1.internal:7401")).toBe(machineZoneOf("cache-1.internal:7400"));
    expect(machineZoneOf("10.0.0.1:7400")).not.toBe(machineZoneOf("10.0.0.2:7400"));
  });

  test.each(["[fd00::1]:7400", `${"a".repeat(60)}.example.com:7400`])("%s gives a valid zone", (address) => {
    expect(isZone(machineZoneOf(address))).toBe(true);
  });

  test.each(["127.0.0.1:7400", "[::1]:7400", "localhost:7400"])("%s gives no zone", (address) => {
    expect(machineZoneOf(address)).toBe("");
  });

  test("three nodes on each of three machines survive a machine only with automatic zones", () => {
    expect(tolerance("aaabbbccc", machineZoneOf)).toBe("machine");
    expect(tolerance("aaabbbccc", () => "")).toBe("process");
  });

  test("two machines do not survive a machine, and two nodes or two replicas survive nothing", () => {
    expect(tolerance("aabb", machineZoneOf)).toBe("process");
    expect(tolerance("ab", machineZoneOf)).toBe("nothing");
    expect(tolerance("abc", machineZoneOf, 2)).toBe("nothing");
  });

  test("toleranceOf promises no machine when one machine has most of the members", () => {
    expect(tolerance("aaaabc", machineZoneOf)).toBe("process");
  });

  test("three named zones survive a zone", () => {
    expect(tolerance("abcabc", (address) => `rack-${address[0]}`)).toBe("zone");
  });
});
