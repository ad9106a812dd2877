import { expect, test } from "vitest";
import { checkConnections, type LimitState } from "../../../../src/cli/doctor/connection-checks.ts";

test.each<[string, LimitState, readonly RegExp[]]>([
  ["nothing for earlier refusals", { limit: "total", usage: 0.5, refusedTotal: 3 }, []],
  [
    "a risk near a limit",
    { limit: "address", usage: 0.95, refusedTotal: 3 },
    [/^risk .*95 % .* one address/],
  ],
  ["a reached limit", { limit: "total", usage: 1, refusedTotal: 3 }, [/^wrong .* limit .*connectionsMax$/]],
  ["new refusals", { limit: "back-off", usage: 0, refusedTotal: 4 }, [/^wrong .*failed logins/]],
])("checkConnections reports %s", (_, state, expected) => {
  const findings = checkConnections("n1", [{ ...state, refusedTotal: 3 }], [state]);

  expect(findings.map(({ degree, what, cure }) => `${degree} ${what} ${cure}`)).toEqual(
    expected.map((pattern) => expect.stringMatching(pattern)),
  );
});
