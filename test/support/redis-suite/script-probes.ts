// Groups of Lua scripts whose replies must match Redis 7.0 on x86-64. Each group has hand-written cases and a
// seeded generator.
//
// Not covered: the sign of NaN and of the table key -0, which Ringhold does not preserve; arguments that make
// Redis allocate gigabytes or loop for minutes; and `error({})`, which crashes redis-server 7.0.15.

import { Prng } from "../../../src/base/hashing/prng.ts";

interface Group {
  readonly chosen: readonly string[];
  readonly generate: (prng: Prng) => string;
}

const words = (text: string): string[] => text.trim().split(/\s+/);
/** Turns each line, a list of Lua expressions, into a script that returns them. */
const returning = (text: string): string[] =>
  text
    .trim()
    .split("\n")
    .map((line) => `return {${line}}`);
const pick = (prng: Prng, items: readonly string[]): string => prng.pick(items)!;
const some = (prng: Prng, countMax: number, make: () => string): string[] =>
  Array.from({ length: prng.below(countMax + 1) }, make);

const EDGES = words(`0 1 -1 0.5 -0.5 1.5 2.5 -2.5 127 128 255 256 -32 -33 -128 -129 65535 65536 -32768 -32769
  2^31-1 2^31 -2^31 -2^31-1 2^32-1 2^32 2592000000 1798289206000 1798289206000450 123456789012345 2^53 -2^53
  2^63-1024 2^63 -2^63 2^64-2048 2^64 1e30 -1e30 1/0 -1/0 0.1 1e-7`);
/** Index arguments: integers whose low 32 bits are small, and values that are not integers. */
const INDEXES = words(
  "0 1 2 3 -1 2^32 2^32+1 2^32+2 -2^32+2 2^32-1 2^40+3 2^53 2^63 1/0 -1/0 '4294967298' nil 'x'",
);
const TEXTS = [
  ...words(String.raw`'' 'a' 'txt' '12' '-' 'a\0b' '\255\254' 'é' 'a\nb' '\r' 'one\r\n+two'`),
  ...[String.raw`'\r\nCODE \r\nwords\r\n'`, "'-CODE words'", "' x'"],
];

/** Returns a Lua number of any magnitude up to 2^66, or a boundary value of an integer type. */
function number(prng: Prng): string {
  if (prng.chance(0.4)) return pick(prng, EDGES);
  const value = (prng.float() + prng.float() / 2 ** 32) * 2 ** prng.below(67) * (prng.chance(0.3) ? -1 : 1);
  return String(prng.chance(0.8) ? Math.trunc(value) : value);
}

function scalar(prng: Prng): string {
  return pick(prng, [number(prng), number(prng), pick(prng, TEXTS), pick(prng, ["true", "false"])]);
}

/** Returns a random Lua value, with tables nested up to `depth` levels. */
function value(prng: Prng, depth: number): string {
  if (depth === 0 || prng.chance(0.3)) return scalar(prng);
  const isArray = prng.chance(0.5);
  return `{${some(prng, 4, () => `${isArray ? "" : `[${scalar(prng)}]=`}${value(prng, depth - 1)}`)}}`;
}

function conversion(prng: Prng): string {
  const flags = some(prng, 2, () => pick(prng, [..."-+ #0"])).join("");
  const width = pick(prng, ["", "", "5", "24", "99"]);
  const precision = pick(prng, ["", "", "", ".", ".0", ".3", ".22"]);
  return `%${flags}${width}${precision}${pick(prng, [..."dddiuoxXfgs"])}`;
}

const FORMAT: Group = {
  chosen: [
    ...EDGES.map((edge) => `local n=${edge} return string.format('%d %u %o %x %X',n,n,n,n,n)`),
    ...returning(String.raw`
('%d'):format('1798289206000'), ('%%d %s %%%d'):format(2^40, 2^40), ('%q %d'):format('a\0', -2^40)
('%c%c'):format(2^32+65, 65), ('a\0%d'):format(2^40), ('%.99d'):format(-2^40), ('%d %x'):format(0/0, 0/0)
('%#o %#x %#.0o %.0d|%+d'):format(-0.5, -0.5, -0.5, -0.5, -0.5), ('%#o %#X % 020d'):format(2^40, 2^40, 2^40)
('%d %d'):format(2^40)
('%d %d'):format(2^40, 'x')
string.format('%d %y', 2^40, 1)
string.format('%d %', 2^40, 1)
string.format('%100d', 2^40)
string.format('%.100d', 2^40)
string.format('%000000d', 2^40)
string.format({}, 2^40)
coroutine.wrap(function() return ('%d'):format(2^40) end)(), (('x'):gsub('x', function() return ('%x'):format(-1) end))`),
  ],
  generate: (prng) => {
    const conversions = [conversion(prng), ...some(prng, 2, () => conversion(prng))];
    const args = conversions.map(() => (prng.chance(0.1) ? `tostring(${number(prng)})` : number(prng)));
    return `return string.format('${conversions.join(pick(prng, ["|", "%%"]))}',${args})`;
  },
};

const parsing = (text: string, base: string): string =>
  `local n=tonumber('${text}',${base}) return n and ('%.0f'):format(n)`;

const PARSE: Group = {
  chosen: [
    ...words("ffffffff 100000000 1a2b3c4d5e6f 0x1ffffffff -1 -ff +ff ffffffffffffffffff 0x fg").map((text) =>
      parsing(text, "16"),
    ),
    ...returning(String.raw`
tonumber(' zzzzzzzz ', 36), tonumber('0x', 36), tonumber(11111111111, 2), tonumber('ff\0z', 16)
tonumber('1798289206000'), tonumber('0x1ffffffff'), tonumber('1e12', 10), tonumber('ffffffffff', 2^32+16)
tonumber('0x'), tonumber('0x0'), tonumber(0)
tonumber('1', 37)
tonumber({}, 16)
tonumber('1', 'x')`),
  ],
  generate: (prng) => {
    const base = Number(pick(prng, words("2 8 10 16 16 16 36")));
    const digits = some(prng, base === 2 ? 70 : 20, () => prng.below(base).toString(base)).join("");
    const [before, after] = [
      pick(prng, ["", "", "", " ", "-", "+", "0x", "-0X"]),
      pick(prng, ["", "", " ", "."]),
    ];
    return parsing(`${before}${digits}${after}`, String(base));
  },
};

/** Templates of Lua calls. Each `#` is replaced by an integer argument. */
const INTEGER_CALLS =
  `('abcdef'):sub(#,#); ('abcdef'):byte(#,#); ('abcdef'):find('c',#); ('abcdef'):match('.',#);
  ('aaa'):gsub('a','b',#); ('ab'):rep(#); string.char(#,#); select(#,'a','b','c'); unpack({1,2,3},#,#);
  table.concat({1,2,3},',',#,#); table.remove({1,2,3},#); math.ldexp(8,#); math.random(#) <= 3;
  math.random(2,#) <= 3; (function(t) table.insert(t,#,9) return t end)({1,2,3});
  select(2,pcall(function() error('x',#) end)):sub(-1)`.split(/;\s+/);

const ARGUMENTS: Group = {
  chosen: [
    ...INTEGER_CALLS.map((call) => `return {${call.replaceAll("#", "2^32+2")}}`),
    ...returning(`
('abcdef'):sub(2,2^53), ('abcdef'):sub(-2^53), ('abcdef'):sub(2,1/0), ('abcdef'):byte(5,2^31)
math.random(1,9999999999) > 0, (function(t) table.insert(t,2^40) return t end)({})`),
    "math.randomseed(1798289206000) local a=math.random() math.randomseed(1798289206001) return a~=math.random()",
  ],
  generate: (prng) => `return {${pick(prng, INTEGER_CALLS).replaceAll("#", () => pick(prng, INDEXES))}}`,
};

/** Templates for the other ways in which a script can output a number, which replaces each `#`. */
const NUMBER_USES = `#; {double=#}; tostring(#); redis.call('echo',#); redis.sha1hex(#); cjson.encode({n=#});
  cjson.encode({[#]=1,a=2}); bit.tobit(#); bit.tohex(#); bit.tohex(#,#); bit.band(#,#); bit.bor(#,#,#);
  bit.bxor(#,#); bit.bnot(#); bit.bswap(#); bit.lshift(#,#); bit.rshift(#,#); bit.arshift(#,#); bit.rol(#,#);
  bit.ror(#,#)`.split(/;\s+/);

const NUMBERS: Group = {
  chosen: [
    ...words("1798289206000450 123456789012345 2^53+2 1e19 2.5").map(
      (edge) => `local n=${edge} return {${NUMBER_USES.join().replaceAll("#", "n")}}`,
    ),
    ...returning(`
redis.call('echo',-1/(1/0)), cjson.encode(-1/(1/0)), cjson.encode(2^44), redis.call('echo',2^54)
bit.band(nil,1)
bit.lshift(1)
bit.tohex(1,0), bit.tohex('0x10',-9)
cjson.encode({[true]=1})`),
  ],
  // The digit count for `tohex` avoids -2^31, which crashes older builds of Redis 7.0.
  generate: (prng) =>
    `return ${pick(prng, NUMBER_USES)
      .replace("tohex(#,#)", `tohex(#,${prng.below(21) - 10})`)
      .replaceAll("#", () => number(prng))}`,
};

const LINE_USES = `return {ok=#}; return {err=#}; return redis.status_reply(#); return redis.error_reply(#);
  return redis.error_reply(#).err; return {big_number=#}; return {1,{ok=#},{err=#},2}; error(#);
  error({err=#}); return {verbatim_string={format=#,string=#}}`.split(/;\s+/);

const LINES: Group = {
  chosen: LINE_USES.flatMap((use) =>
    [String.raw`'one\r\n+two'`, String.raw`'\nA \né\255\r\n'`, String.raw`'a\0b'`].map((text) =>
      use.replaceAll("#", text),
    ),
  ),
  generate: (prng) =>
    pick(prng, LINE_USES).replaceAll("#", () => `${pick(prng, TEXTS)}..${pick(prng, TEXTS)}`),
};

function typedValue(prng: Prng, depth: number): string {
  if (depth === 0) return value(prng, 1);
  const field = (): string => pick(prng, words("map map set set big_number double ok verbatim_string"));
  const entries = (): string =>
    `{${some(prng, 3, () => `[${scalar(prng)}]=${typedValue(prng, depth - 1)}`)}}`;
  return `{${some(prng, 2, () => `${field()}=${prng.chance(0.7) ? entries() : scalar(prng)}`)}}`;
}

const TYPES: Group = {
  chosen: [
    ...returning(`
map={a=1,b={map={c='d'}}}
map={[true]=1}
map={[{1,2}]={set={x=1}}}
map={}
set={a=true,b=false,[3]=1}
big_number='123456789012345678901234567890'
big_number=1, 'not typed'
verbatim_string={format='md',string='# title'}
verbatim_string={format='txt'}
map={a=1}, set={b=1}, double=2`),
    "redis.setresp(3) return {map={yes=true,no=false}}",
    "redis.setresp(3) return redis.call('lcs','none:1','none:2','idx').map.len",
  ],
  generate: (prng) => `redis.setresp(${2 + prng.below(2)}) return ${typedValue(prng, 2)}`,
};

/** Lua code that formats numbers with all their digits, and tables with all their keys. */
const SHOW =
  "local function s(...) local t={} for i=1,select('#',...) do local v=select(i,...) " +
  "if type(v)=='table' then local u={} for k,x in pairs(v) do u[#u+1]=s(k,x) end v=u " +
  "elseif v~=v then v='nan' elseif type(v)=='number' then v=('%.17g'):format(v) else v=tostring(v) end " +
  "t[i]=v end return t end ";

const bytes = (prng: Prng, countMax: number): string =>
  `'${some(prng, countMax, () => `\\${prng.below(prng.chance(0.4) ? 4 : 256)}`).join("")}'`;

const MSGPACK: Group = {
  chosen: [
    `return cmsgpack.pack(${EDGES})`,
    `${SHOW}return s(cmsgpack.unpack(cmsgpack.pack(${EDGES})))`,
    // Strings, arrays and maps at the lengths where msgpack headers change. One per script keeps it fast.
    ...words("15 16 31 32 255 256 65535 65536").flatMap((length) =>
      [`('x'):rep(${length})`, ...["i", "-i"].map((key) => `{} for i=1,${length} do v[${key}]=1 end`)].map(
        (fill) => `local v=${fill} local p=cmsgpack.pack(v) return {p:sub(1,5),#p,(cmsgpack.unpack_one(p))}`,
      ),
    ),
    "local t={} t[1]=t return cmsgpack.pack(t)",
    "cmsgpack.pack=nil",
    ...returning(String.raw`
cmsgpack.pack({}, {a=1}, {1,nil,3}, {[0]=1}, {[1.5]=1}, {[true]={}}, {[{1}]=2}, nil, type, cjson.null, '\255')
cmsgpack.pack()
cmsgpack.unpack('\146\1\129\161a\195\208\255\207\0\0\1\0\0\0\0\0')
cmsgpack.unpack('')
cmsgpack.unpack({})
cmsgpack.unpack('\196\1a')
cmsgpack.unpack('\217\2a')
cmsgpack.unpack('\221\255\255\255\255')
cmsgpack.unpack('\129\192\1')
#cmsgpack.unpack(('\145'):rep(1000)..'\1')
cmsgpack.unpack_one('\1\2\3')
cmsgpack.unpack_one('\1\2\3', 2)
cmsgpack.unpack_one('\1\2\3', 4)
cmsgpack.unpack_one('\1\2\3', -1)
cmsgpack.unpack_limit('\1\2\3', 2)
cmsgpack.unpack_limit('\1\2\3', 5, 1)
cmsgpack.unpack_limit('\1\2\3', 0)`),
  ],
  generate: (prng) => {
    const packed = `cmsgpack.pack(${value(prng, 3)},${value(prng, 1)})`;
    return pick(prng, [
      `return ${packed}`,
      `${SHOW}return s(cmsgpack.unpack(${packed}))`,
      `${SHOW}return s(cmsgpack.unpack(${bytes(prng, 8)}))`,
      `${SHOW}return s(cmsgpack.unpack_limit(${packed},${prng.below(3)},${prng.below(3)}))`,
    ]);
  },
};

const STRUCT_OPTIONS = [" ", ...words("< > ! !2 !4 x b B h H l L T i I i1 i3 I3 I6 i8 i16 f d s c c0 c2")];

const STRUCT: Group = {
  chosen: [
    "struct.pack=nil",
    ...returning(String.raw`
struct.pack('>bBhHiIlLT', -1, 255, -2, 258, -3, 2^32-1, -1798289206000, 2^63, 5), struct.pack('i3I6i16', -2, 2^40, -1)
struct.pack('>fd<fd', 0.1, 0.1, 1.5, 1.5), struct.pack('sc2c0xc', 'ab', 'cde', 'fg', 12), struct.pack('!bd!2bi', 1, 2, 3, 4)
struct.unpack('>lHi3', struct.pack('>lHi3', -1798289206000, 65535, -2))
struct.unpack('<fd>fd', struct.pack('<fd>fd', 1, 2, 3, 4))
struct.unpack('Bc0sxc2', '\2abcd\0-ef')
struct.unpack('!4bi', 'abcdefgh', 2)
struct.size('!bdblT'), struct.size('bdc10x'), struct.size('')
struct.pack('z', 1)
struct.pack('i')
struct.pack('i33', 1)
struct.pack('!3i', 1)
struct.pack('c5', 'a')
struct.unpack('i', 'a')
struct.unpack('s', 'a')
struct.unpack('c0', 'a')
struct.unpack('Bc0', '\9a')
struct.unpack('<', '', 3)
struct.unpack('b', 'a', 0)
struct.unpack('b', 'a', -1)
struct.unpack('b', 'a', 2^32+1)
struct.size('s')
struct.size('c0')
struct.size('i99999999999')`),
  ],
  generate: (prng) => {
    const options = some(prng, 5, () => pick(prng, STRUCT_OPTIONS));
    const fields = options.filter((option) => /^[^ <>!x]/.test(option));
    const format = `'${options.join("")}'`;
    const args = [format, ...fields.map((field) => (/^[sc]/.test(field) ? pick(prng, TEXTS) : number(prng)))];
    return pick(prng, [
      `return struct.pack(${args})`,
      `return struct.size(${format})`,
      `${SHOW}return s(struct.unpack(${format},struct.pack(${args})))`,
      `${SHOW}return s(struct.unpack(${format},${bytes(prng, 40)},${1 + prng.below(3)}))`,
    ]);
  },
};

const GROUPS: Readonly<Record<string, Group>> = {
  "string.format": FORMAT,
  tonumber: PARSE,
  "integer arguments": ARGUMENTS,
  "numbers in replies, commands, cjson and bit": NUMBERS,
  "status and error lines": LINES,
  "RESP3 types": TYPES,
  cmsgpack: MSGPACK,
  struct: STRUCT,
};

/** Returns the distinct scripts of each group: the hand-written ones, and up to `count` generated ones. */
export function scriptProbes(options: {
  readonly count: number;
  readonly seed: number;
}): Record<string, readonly string[]> {
  const groups = Object.entries(GROUPS).map(([name, { chosen, generate }]) => {
    const prng = new Prng(options.seed).fork(name);
    const generated = Array.from({ length: options.count }, () => generate(prng));
    return [name, [...new Set([...chosen, ...generated])]] as const;
  });
  return Object.fromEntries(groups);
}
