/** Makes a `load` function for `getOrSetMany` from one that returns a row for each key, in their order. */
export function byKey<Row, Rest extends unknown[]>(
  load: (keys: string[], ...rest: Rest) => readonly Row[] | Promise<readonly Row[]>,
): (keys: string[], ...rest: Rest) => Promise<Map<string, Row>> {
  return async (keys, ...rest) => {
    const rows = await load(keys, ...rest);
    return new Map(keys.map((key, index) => [key, rows[index]!]));
  };
}
