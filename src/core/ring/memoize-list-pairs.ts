// Memoization of functions on pairs of preference lists.
//
// A ring has 16,384 slots but few distinct lists, and equal lists share one array. A slot-by-slot comparison
// of two rings therefore meets few distinct pairs, which can be cached by array identity.

import type { MemberId } from "../../base/ids.ts";

type List = readonly MemberId[];

/**
 * Memoizes `compute`, whose result must depend only on the two lists for as long as the returned function is
 * used. The returned function retains the lists, so drop it together with their rings.
 */
export function rememberByLists<T>(compute: (a: List, b: List) => T): (a: List, b: List) => T {
  const memory = new Map<List, Map<List, { readonly value: T }>>();
  return (a, b) => {
    let byB = memory.get(a);
    if (byB === undefined) {
      byB = new Map();
      memory.set(a, byB);
    }
    let known = byB.get(b);
    if (known === undefined) {
      known = { value: compute(a, b) };
      byB.set(b, known);
    }
    return known.value;
  };
}
