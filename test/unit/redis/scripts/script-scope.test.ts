import { expect, test } from "vitest";
import { isConfinedToKeys } from "../../../../src/redis/scripts/script-scope.ts";

test.each([
  "return 1",
  `local ttl = redis.call("PTTL", KEYS[1]) if ttl <= 0 then redis.call("SET", KEYS[1], 1, "PX", ARGV[1]) end`,
  "local key = KEYS[1]\nlocal other = KEYS[2]; return redis.pcall('rename', key, other)",
  "for i, key in ipairs(KEYS) do redis.call('del', key) end return #KEYS",
  "for i = 1, #KEYS do redis.call('set', KEYS[i], redis.call('time')[1]) end",
  "#!lua flags=no-writes\nredis.log(redis.LOG_NOTICE, 'redis') return redis.error_reply([[KEYS]])",
  "-- redis.call('get', 'x')\n--[==[ ]] _G ]==] return redis.call('get', KEYS[1])",
])("isConfinedToKeys is true for %s", (source) => {
  expect(isConfinedToKeys(source)).toBe(true);
});

test.each([
  "redis.call('get', 'x')",
  "redis.call('get', ARGV[1])",
  "redis.call('get', KEYS[1] .. ':x')",
  "redis.call('del', KEYS[1], ARGV[1])",
  "redis.call('copy', KEYS[1], unpack(ARGV))",
  "redis.call('set', KEYS[1], redis.call('get', 'x'))",
  "redis.call(ARGV[1], KEYS[1])",
  "redis.call('get' .. 'x', KEYS[1])",
  "redis.call('publish', KEYS[1], 'x')",
  "redis.call('select', KEYS[1])",
  "redis.call('keys', KEYS[1])",
  "KEYS[1] = 'x' redis.call('get', KEYS[1])",
  "table.insert(KEYS, 1, 'x') redis.call('get', KEYS[1])",
  "local KEYS = ARGV redis.call('get', KEYS[1])",
  "local key = KEYS[1] .. ':x' redis.call('get', key)",
  "local key = KEYS[1] and 'x' redis.call('get', key)",
  "local key = KEYS[1]:upper() redis.call('get', key)",
  "local key = KEYS[1] key = 'x' redis.call('get', key)",
  "local key = KEYS[1] local function f(key) redis.call('get', key) end f('x')",
  "local key = KEYS[1] for key, other in ipairs(KEYS) do redis.call('get', key) end",
  "local function ipairs() return next, { 'x' } end for i, key in ipairs(KEYS) do redis.call('get', key) end",
  "local call = redis.call call('get', 'x')",
  "redis['call']('get', 'x')",
  "_G['red' .. 'is'].call('get', 'x')",
  "loadstring(ARGV[1])()",
  "local text = '--' redis.call('get', 'x')",
  String.raw`local text = '\\' redis.call('get', 'x') --'`,
  "local text = [=[ ]] ' ]=] redis.call('get', 'x') --'",
  "-- comment\rredis.call('get', 'x')",
  "--[ comment\nredis.call('get', 'x') --]]",
])("isConfinedToKeys is false for %s", (source) => {
  expect(isConfinedToKeys(source)).toBe(false);
});
