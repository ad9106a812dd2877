// A request in flight does not bring back a session of Better Auth's device flow, whose JSON has another order.

import { betterAuth } from "better-auth";
import { deviceAuthorization } from "better-auth/plugins";
import { connect } from "ringhold";
import { secondaryStorage } from "ringhold/better-auth";
import { afterAll, expect, test } from "vitest";

const cache = await connect(process.env.RINGHOLD_URL);
afterAll(() => cache.close());
const otherProcess = secondaryStorage(cache);

/** Approves a device, and returns a function that fetches the token of its session. */
async function approveDevice(storage) {
  const auth = betterAuth({
    baseURL: "http://localhost",
    secondaryStorage: storage,
    emailAndPassword: { enabled: true },
    plugins: [deviceAuthorization({ schema: {} })],
  });
  const body = { name: "Eve", email: "eve@example.com", password: "a long password" };
  const signedUp = await auth.api.signUpEmail({ body, returnHeaders: true });
  const headers = { cookie: signedUp.headers.getSetCookie()[0].split(";")[0] };
  const { user_code, device_code } = await auth.api.deviceCode({ body: { client_id: "tv" } });
  await auth.api.deviceVerify({ query: { user_code }, headers });
  await auth.api.deviceApprove({ body: { userCode: user_code }, headers });
  const grant = { grant_type: "urn:ietf:params:oauth:grant-type:device_code", device_code, client_id: "tv" };
  return { auth, fetchToken: async () => (await auth.api.deviceToken({ body: grant })).access_token };
}

test("updateSession does not bring back a device session that another process created and ended", async () => {
  const storage = { ...otherProcess };
  const { auth, fetchToken } = await approveDevice(storage);
  const token = await fetchToken();
  expect(await otherProcess.get(token)).toMatch(/^\{"user":/);
  const own = secondaryStorage(cache);
  storage.set = own.set;
  storage.get = (key) => own.get(key).finally(() => key === token && otherProcess.delete(key));

  await (await auth.$context).internalAdapter.updateSession(token, { userAgent: "another" });

  expect(await otherProcess.get(token)).toBeNull();
});

test("deviceToken does not bring back its new session, which it stores twice, after a revocation", async () => {
  const own = secondaryStorage(cache);
  const storage = { ...own };
  const { fetchToken } = await approveDevice(storage);
  storage.set = (key, value, ttl) =>
    own.set(key, value, ttl).finally(() => value.startsWith('{"session":') && otherProcess.delete(key));

  expect(await otherProcess.get(await fetchToken())).toBeNull();
});

test.each(["plain text", "null", '{"session":"of a plugin"}'])(
  "set stores %s again after a delete, because it is no session",
  async (value) => {
    const storage = secondaryStorage(cache);
    await storage.set("plugin", value);
    await storage.get("plugin");
    await storage.delete("plugin");

    await storage.set("plugin", value);

    expect(await storage.get("plugin")).toBe(value);
  },
);
