// Options that were written for another store must not be ignored: the program relies on their effect.

import { optionError } from "../../base/errors.ts";

/** @throws {CacheError} ERR_INVALID_OPTION when one of `others`, the unknown options, has a value */
export function refuseOptions(adapter: string, others: object): void {
  const [option] = Object.entries(others).find(([, value]) => value !== undefined) ?? [];
  if (option !== undefined) throw optionError(option, `${adapter} has no option ${option}: remove it`);
}
