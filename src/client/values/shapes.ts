// Remembers the shapes of objects, so that the one-pass codec handles a property name with one comparison and
// creates an object in one step. A shape is a list of property names. Shapes form a trie, like V8's hidden
// classes: each adds one name to its parent. They never change the bytes of a value or its decoded form.
//
// 1. A name is added only after it has followed the same shape several times. The keys of a dictionary
//    seldom do, so they are not remembered.
// 2. There are at most `SHAPES_MAX` shapes, and `COMPILED_NAMES_MAX` names in their constructors. Only
//    those that are no longer used make room for others.
// 3. Stored names are untrusted. Code is compiled only for a recurring shape whose names are all short ASCII
//    identifiers. No shape has the name `__proto__`.
// 4. While predictions often fail, as for rows with optional columns, the trie costs more than it saves. Most
//    objects then skip it, and the others show when it pays again.

import { codeUnitAt } from "../../base/text/code-units.ts";
import { interned } from "../../base/text/string-interning.ts";
import { isFieldName } from "./msgpack-record-format.ts";
import { isWellFormed, needsExtension } from "./validate-value.ts";

/** The most names in a shape. V8 keeps an object literal with more as a hash table. */
export const SHAPE_NAMES_MAX = 127;
/** Some hundred kinds of rows, in about 2.5 MB. Further shapes go name by name, in up to twice the time. */
export const SHAPES_MAX = 8_192;
/**
 * The most names in all compiled constructors, which then take about 1.5 MB. Shapes share their first names,
 * but constructors do not. Objects of further shapes are assembled.
 */
export const COMPILED_NAMES_MAX = 4_096;
/** A constructor itself takes as much memory as this many of its names. */
const CONSTRUCTOR_NAMES = 6;
/** A wrong prediction costs as much time as this many right ones save. */
const MISS_COST = 6;
/** Likewise if the name is not remembered: the object has then followed the trie in vain. */
const UNKNOWN_COST = 32;
/** Above this debt, objects skip the trie. It allows for some irregular objects in a regular value. */
const DEBT_MAX = 1_024;
/** What a skipped object repays. */
const SKIP_CREDIT = 0.25;
/** How often a name must follow a shape to be added to it. */
const SIGHTINGS_MIN = 4;
/** The most names whose sightings are counted. At the limit, counting starts again. */
const CANDIDATES_MAX = 1_024;
/** How many names or constructors are refused before unused ones are dropped. This spreads the cost. */
const REFUSALS_MAX = 4_096;
/** How many objects of a shape are assembled before its constructor is compiled, which costs as much. */
const ASSEMBLED_MAX = 256;
const IDENTIFIER = /^[A-Za-z_$][\w$]*$/;

export type Properties = Record<string, unknown>;
/** Creates an object whose property values are `values[start]` and those after it. */
type Constructor = (values: readonly unknown[], start: number) => Properties;

export interface Shape {
  /** The shape without the last name; `undefined` for the empty shape. */
  readonly parent: Shape | undefined;
  readonly count: number;
  /** The last name. */
  readonly name: string;
  /** The last name as msgpack: its size, and its bytes as little-endian words that are padded with zeros. */
  readonly size: number;
  readonly words: readonly number[];
  /** The same bytes in eights, which are faster to copy. Valid UTF-8 never has the bits of a NaN. */
  readonly doubles: readonly number[];
  /** A hash of all names. */
  readonly hash: number;
  /** Most shapes have one child, for which a map would double their memory. */
  children: Map<string, Shape> | Shape | undefined;
  /** A prediction: the child that was used last. */
  next: Shape | undefined;
  /** A prediction: the first name of the last object that was the value of this property, or within it. */
  inner: Shape | undefined;
  /** Whether an object had this shape since the last sweep. The codec sets it. */
  isUsed: boolean;
  assembledCount: number;
  construct: Constructor | undefined;
}

export class Shapes {
  readonly empty: Shape = newShape(undefined, "", 0);
  /** All shapes but the empty one, parents before their children. */
  #all: Shape[] = [];
  /** How often each shape that is not yet remembered was seen, by its hash. */
  readonly #sightings = new Map<number, number>();
  #refusals = 0;
  #compiledNames = 0;
  #mayCompile = true;
  /** The cost of recent wrong predictions, less the savings of right ones (invariant 4). */
  #debt = 0;

  get size(): number {
    return this.#all.length;
  }

  /** Whether the next object, which has `count` names, should follow the trie. */
  admits(count: number): boolean {
    if (count > SHAPE_NAMES_MAX) return false;
    const isPaying = this.#debt <= DEBT_MAX;
    this.#debt = Math.max(0, this.#debt - (isPaying ? count : SKIP_CREDIT));
    return isPaying;
  }

  /**
   * Returns `shape` with one more name, and updates the prediction; `undefined` if that is not remembered.
   * @param outer The property that contains the object.
   */
  extended(shape: Shape, name: string, outer: Shape): Shape | undefined {
    const child = childOf(shape, name) ?? this.#maybeAdd(shape, name);
    if (shape.next !== undefined && shape.next !== child && this.#debt <= DEBT_MAX)
      this.#debt += child === undefined ? UNKNOWN_COST : MISS_COST;
    if (child === undefined) return undefined;
    if (shape === this.empty) outer.inner = child;
    else shape.next = child;
    return child;
  }

  /** Notes one more object of this shape, and returns the shape's constructor if it has one. */
  use(shape: Shape): Constructor | undefined {
    shape.isUsed = true;
    if (shape.construct === undefined && ++shape.assembledCount === ASSEMBLED_MAX)
      shape.construct = this.#compile(shape);
    return shape.construct;
  }

  #maybeAdd(parent: Shape, name: string): Shape | undefined {
    if (parent.count === SHAPE_NAMES_MAX || startsWithDigit(name) || !isFieldName(name)) return undefined;
    const hash = hashOf(parent, name);
    if (!this.#hasRecurred(hash)) return undefined;
    if (this.#all.length === SHAPES_MAX) {
      if (++this.#refusals === REFUSALS_MAX) this.#sweep();
      return undefined;
    }
    if (!isWellFormed(name) || needsExtension(name)) return undefined;
    const shape = newShape(parent, interned(name), hash);
    addChild(parent, shape);
    this.#all.push(shape);
    return shape;
  }

  #hasRecurred(hash: number): boolean {
    if (this.#sightings.size === CANDIDATES_MAX) this.#sightings.clear();
    const count = (this.#sightings.get(hash) ?? 0) + 1;
    this.#sightings.set(hash, count % SIGHTINGS_MIN);
    return count === SIGHTINGS_MIN;
  }

  /** Drops the shapes that no object had, or began with, since the last sweep. */
  #sweep(): void {
    this.#compiledNames = 0;
    for (const shape of this.#all) {
      if (shape.construct === undefined) continue;
      if (shape.isUsed) this.#compiledNames += shape.count + CONSTRUCTOR_NAMES;
      else [shape.construct, shape.assembledCount] = [undefined, 0];
    }
    // Only the empty shape has no parent.
    for (const { parent, isUsed } of this.#all.toReversed()) if (isUsed) parent!.isUsed = true;
    this.#all = this.#all.filter(({ isUsed }) => isUsed);
    // A prediction would keep a dropped shape in use.
    for (const shape of [this.empty, ...this.#all]) {
      shape.isUsed = false;
      shape.next = undefined;
      shape.inner = undefined;
      shape.children = undefined;
      if (shape.parent !== undefined) addChild(shape.parent, shape);
    }
    this.#refusals = 0;
  }

  #compile(shape: Shape): Constructor | undefined {
    const compiledNames = this.#compiledNames + shape.count + CONSTRUCTOR_NAMES;
    if (compiledNames > COMPILED_NAMES_MAX) {
      shape.assembledCount = 0;
      if (++this.#refusals === REFUSALS_MAX) this.#sweep();
      return undefined;
    }
    const names = namesOf(shape);
    if (!this.#mayCompile || !names.every((name) => IDENTIFIER.test(name))) return undefined;
    const properties = names.map((name, index) => `${name}: values[start + ${index}]`);
    this.#compiledNames = compiledNames;
    try {
      return new Function("values", "start", `return { ${properties.join(", ")} };`) as Constructor;
    } catch {
      // The process forbids it, as with `--disallow-code-generation-from-strings`.
      this.#mayCompile = false;
      return undefined;
    }
  }
}

/** Does the work of a shape's constructor, one property at a time. Recursion ends at `SHAPE_NAMES_MAX`. */
export function assemble(shape: Shape, values: readonly unknown[], start: number): Properties {
  if (shape.parent === undefined) return {};
  const object = assemble(shape.parent, values, start);
  addProperty(object, shape.name, values[start + shape.count - 1]);
  return object;
}

/** Adds a property whose name is not `__proto__`. */
export function addProperty(object: Properties, name: string, value: unknown): void {
  try {
    object[name] = value;
  } catch {
    // A frozen `Object.prototype` forbids assignments to its names, such as `constructor`.
    Object.defineProperty(object, name, { value, enumerable: true, writable: true, configurable: true });
  }
}

/** A name that begins with a digit is taken for a key of a dictionary, such as an ID or a date. */
export function startsWithDigit(name: string): boolean {
  const first = codeUnitAt(name, 0);
  return first >= 0x30 && first <= 0x39;
}

function childOf({ children }: Shape, name: string): Shape | undefined {
  if (children instanceof Map) return children.get(name);
  return children?.name === name ? children : undefined;
}

function addChild(parent: Shape, child: Shape): void {
  const { children } = parent;
  if (children === undefined) parent.children = child;
  else if (children instanceof Map) children.set(child.name, child);
  else parent.children = new Map([children, child].map((each) => [each.name, each]));
}

function hashOf(parent: Shape, name: string): number {
  let hash = ~parent.hash;
  for (let index = 0; index < name.length; index++)
    hash = Math.imul(hash ^ codeUnitAt(name, index), 0x0100_0193);
  return hash;
}

function namesOf({ parent, name }: Shape): string[] {
  return parent === undefined ? [] : [...namesOf(parent), name];
}

function newShape(parent: Shape | undefined, name: string, hash: number): Shape {
  const text = Buffer.from(name);
  const header = text.length < 0x20 ? [0xa0 | text.length] : [0xd9, text.length];
  const size = header.length + text.length;
  const bytes = Buffer.concat([Buffer.from(header), text], size + 7);
  const words: number[] = [];
  for (let at = 0; at < size; at += 4) words.push(bytes.readInt32LE(at));
  const doubles: number[] = [];
  for (let at = 0; at < size; at += 8) doubles.push(bytes.readDoubleLE(at));
  return {
    parent,
    count: parent === undefined ? 0 : parent.count + 1,
    name,
    size,
    // A copy has no spare capacity.
    words: words.slice(),
    doubles: doubles.slice(),
    hash,
    children: undefined,
    next: undefined,
    inner: undefined,
    isUsed: false,
    assembledCount: 0,
    construct: undefined,
  };
}
