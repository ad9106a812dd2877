import { setFlagsFromString } from "node:v8";
import { expect, test } from "vitest";
import { describeFailures } from "../../../../../src/client/core/requests/call.ts";

test("describeFailures lists a failure once when several attempts had it", () => {
  const [a, b] = ["a:1", "b:1"].map((address) => ({ address, reason: "no answer" }));

  expect(describeFailures([a!, b!, a!])).toBe("a:1: no answer; b:1: no answer");
});

test("new Call keeps its layout in V8 when another call stores fractions in its times", async () => {
  // Earlier tests have already settled the layout of the shared class, so this one loads its own.
  const path = "../../../../../src/client/core/requests/call.ts?own";
  const { Call } = await import(path);
  const newCall = () => new Call(1, { kind: "get", key: "a" }, 1, { startMs: 0.5, deadlineMs: 1_000.5 });
  setFlagsFromString("--allow-natives-syntax");
  const haveSameLayout = new Function("a", "b", "return %HaveSameMap(a, b)");
  const [queued, sent] = [newCall(), newCall()];

  for (const name of Object.keys(sent)) if (name.endsWith("Ms")) sent[name] = 1.5;

  expect(haveSameLayout(queued, sent)).toBe(true);
});
