import { expect, test, vi } from "vitest";
import { maskKey } from "../../../../src/server/observability/mask-key.ts";
import { Denials } from "../../../../src/server/security/acl-denial-log.ts";

test.each([
  ["sess:Zk3-9aQ", "sess:*"],
  ["better-auth:abc:def", "better-auth:*"],
  ["userProfile2:7", "userProfile2:*"],
  ["(db 3) cart:{Zk39aQ}:items", "(db 3) cart:*"],
  ["Zk39aQx81LmPw0Rt:cart", "*"],
  ["0b7e51c2-77aa-4c0e-9d55-1f6c3e8a9b10:cart", "*"],
  ["ada.lovelace@example.com", "*"],
  [`${"a".repeat(60_000)}:`, "*"],
])("maskKey keeps at most a namespace of words (case %#)", (key, masked) => {
  expect(maskKey(key)).toBe(masked);
});

test("Denials logs only the namespace of a denied key", () => {
  const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };

  new Denials(logger, () => 0).note("app", "10.0.0.1:1", 'User app may not read "sess:Zk3\\"9aQ"');

  expect(logger.warn.mock.calls[0]![0].reason).toBe('User app may not read "sess:*"');
});
