// The Lua sandbox: Redis' script API, and the parts of the standard library that Redis exposes.
//
// A script cannot change anything that the next script sees. Shared tables are empty read-only proxies of the
// real ones, and `pairs` iterates over a copy.

/**
 * Lua source that sets up the sandbox. Its argument `bind` turns a function of `worker-job-handler.ts` into a
 * Lua function. The source returns `run(sha, source, keys, args, random)`, which runs one script. `run`
 * returns either "done" and the script's value, or an error's kind, text and line.
 */
export const BOOT = `
local bind = ...
local error, next, pcall, rawget, rawset, select = error, next, pcall, rawget, rawset, select
local setmetatable, getmetatable, tostring, type, unpack = setmetatable, getmetatable, tostring, type, unpack
local getinfo, loadstring, xpcall, collectgarbage = debug.getinfo, loadstring, xpcall, collectgarbage
local concat, seed = table.concat, math.randomseed
local SOURCE, READ_ONLY = "@user_script", "Attempt to modify a readonly table"

-- Maps each read-only proxy to the shared table behind it.
local behind = setmetatable({}, { __mode = "k" })

local function refuse()
  error(READ_ONLY, 2)
end

-- The value that getmetatable returns for a proxy.
local hidden = setmetatable({}, { __newindex = refuse, __metatable = false })

local function front(real)
  local shown = setmetatable({}, { __index = real, __newindex = refuse, __metatable = hidden })
  behind[shown] = real
  return shown
end

local function copy(real)
  local items = {}
  for key, value in next, real do items[key] = value end
  return items
end

-- ---- Lua

local base = {
  _VERSION = _VERSION, assert = assert, error = error, gcinfo = gcinfo, ipairs = ipairs, rawequal = rawequal,
  getmetatable = getmetatable, select = select, tonumber = tonumber, tostring = tostring, type = type, unpack = unpack, xpcall = xpcall,
}

function base.pairs(items)
  if behind[items] then items = copy(behind[items]) end
  return next, items, nil
end

function base.next(items, key)
  return next(behind[items] or items, key)
end

function base.rawget(items, key)
  return rawget(behind[items] or items, key)
end

function base.rawset(items, key, value)
  if behind[items] then error(READ_ONLY, 0) end
  return rawset(items, key, value)
end

function base.setmetatable(items, meta)
  if behind[items] then error(READ_ONLY, 0) end
  return setmetatable(items, meta)
end

-- Bytecode is not verified and could escape the sandbox.
local function compile(text, name)
  if type(text) ~= "string" then error("bad argument #1 to 'loadstring' (string expected)", 2) end
  if text:byte(1) == 27 then return nil, "Binary code loading disabled" end
  return loadstring(text, name or text)
end

base.loadstring = compile

function base.load(read, name)
  local parts = {}
  for part in read do
    if part == "" then break end
    parts[#parts + 1] = part
  end
  return compile(concat(parts), name or "=(load)")
end

-- Command errors are tables, but a script expects pcall to return their text.
local function textOf(isDone, problem, ...)
  if not isDone and type(problem) == "table" and type(problem.err) == "string" then return false, problem.err end
  return isDone, problem, ...
end

function base.pcall(...)
  return textOf(pcall(...))
end

function base.collectgarbage(what)
  if what == nil or what == "collect" or what == "count" or what == "step" then return collectgarbage(what) end
  return 0
end

for _, name in next, { "bit", "cmsgpack", "coroutine", "math", "string", "struct", "table" } do
  base[name] = front(copy(_G[name]))
end
getmetatable("").__index = base.string
getmetatable("").__metatable = front({ __index = base.string })

-- ---- libraries

local function library(names)
  local functions = {}
  for name in names:gmatch("%S+") do functions[name] = bind(name) end
  return functions
end

local cjson = library("encode decode")
cjson.null = bind("null")()
-- The cjson configuration functions are accepted and have no effect.
for name in ("sparse_array max_depth number_precision keep_buffer invalid_numbers"):gmatch("%S+") do
  cjson["encode_" .. name] = function(...) return ... end
  cjson["decode_" .. name] = cjson["encode_" .. name]
end
-- Settings that would change the encoded text are refused, unless they have their default values.
for name, fixed in next, { encode_number_precision = { 14 }, encode_sparse_array = { [2] = 2, [3] = 10 } } do
  cjson[name] = function(...)
    for index, value in next, { ... } do
      if fixed[index] and tonumber(value) ~= fixed[index] then
        error("bad argument #" .. index .. " to '" .. name .. "' (only " .. fixed[index] .. " is supported)", 2)
      end
    end
    return ...
  end
end
base.cjson = front(cjson)

-- ---- redis

local redis = {
  LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3,
  REPL_NONE = 0, REPL_AOF = 1, REPL_SLAVE = 2, REPL_REPLICA = 2, REPL_ALL = 3,
  REDIS_VERSION = bind("version")(),
  call = bind("call"), pcall = bind("pcall"), sha1hex = bind("sha1hex"), log = bind("log"), setresp = bind("setresp"),
}

function redis.error_reply(text)
  if type(text) ~= "string" then return { err = "ERR wrong number or type of arguments" } end
  text = text:match("^%-?(%Z*)")
  local code, message = text:match("^([^ ]*) (.*)")
  if not code then code, message = "ERR", text end
  -- Line ends around the message are dropped.
  message = message:match("^[\\r\\n]*(.*)"):match("^.*[^\\r\\n]") or ""
  return { err = code .. " " .. message }
end

function redis.status_reply(text)
  if type(text) ~= "string" then return { err = "ERR wrong number or type of arguments" } end
  return { ok = text }
end

-- The writes of a script are replicated, not its commands, so these do nothing.
function redis.replicate_commands() return true end
function redis.set_repl() end
function redis.breakpoint() return false end
function redis.debug() end

base.redis = front(redis)

-- ---- running

local globals = setmetatable(base, {
  __index = function(_, name)
    error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
  end,
})
local shown = front(globals)
base._G = shown
setfenv(0, shown)

-- The text of an error, and where in the script it happened.
local function explain(problem)
  local text = problem
  if type(problem) == "table" then text = problem.err else text = "ERR " .. tostring(problem) end
  if type(text) ~= "string" then text = "ERR unknown error" end
  for level = 2, 50 do
    local place = getinfo(level, "Sl")
    if not place then break end
    if place.source == SOURCE then return { text, place.currentline } end
  end
  return { text, 1 }
end

local scripts, count = {}, 0

return function(sha, source, keys, args, random)
  local script = scripts[sha]
  if not script then
    local problem
    script, problem = compile(source, SOURCE)
    if not script then return "syntax", problem end
    if count >= 1000 then scripts, count = {}, 0 end
    scripts[sha], count = script, count + 1
  end
  if not keys then return "done" end
  rawset(base, "KEYS", keys)
  rawset(base, "ARGV", args)
  seed(random)
  local isDone, result = xpcall(script, explain)
  if isDone then return "done", result end
  -- Lua does not call the error handler for a memory error.
  if type(result) == "string" then return "memory", result end
  return "error", result[1], result[2]
end
`;
