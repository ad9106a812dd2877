// The format of values that a client with the option `records` stores. Objects with the same property names
// share one list of those names, called a structure. Apart from the marker, these are msgpackr's records.
//
//   d4 52 01, then the value    the marker: extension "R", with the version of this format
//   d4 72 ID, names, values     an object that also defines the next structure; names is an array
//   ID, values                  a further object of that structure
//
// IDs count from 0x40. In plain msgpack those bytes are the integers 64 to 127, which are therefore written
// in two bytes. Structures belong to one value: clients share no state. Clients that do not know records
// reject the marker as an unknown extension, so they never mistake an ID for an integer.

export const RECORDS_MARKER: readonly number[] = [0xd4, 0x52, 0x01];
/** The msgpack extension type that defines a structure: a list of property names that objects share. */
export const DEFINITION = 0x72;
export const FIRST_ID = 0x40;
/** The most distinct lists of property names in one value. Further objects are written as msgpack maps. */
export const STRUCTURES_MAX = 64;
/**
 * The longest property name in the record format. An object with a longer name is written as a msgpack map. A
 * record's names are stored once, but JSON repeats them in every object. Without this limit, a small stored
 * value could expand to terabytes of JSON.
 */
const NAME_LENGTH_MAX = 64;

/** Whether a msgpack value is in record format, that is, begins with `RECORDS_MARKER`. */
export function hasRecords(bytes: Uint8Array): boolean {
  return bytes[0] === RECORDS_MARKER[0] && bytes[1] === RECORDS_MARKER[1] && bytes[2] === RECORDS_MARKER[2];
}

/** Whether a record may have this property name. Assigning to `__proto__` would replace the prototype. */
export function isFieldName(name: unknown): name is string {
  return typeof name === "string" && name.length <= NAME_LENGTH_MAX && name !== "__proto__";
}
