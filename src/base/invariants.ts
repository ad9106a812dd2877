// Checks of the protocols' invariants. Tests and the simulator listen, so every seed and race checks them. In
// production nobody does: unlike a failed `assert`, a fault in one key's write must not end the node, because
// the client's retries would end the key's other replicas too.

let listener: ((expected: string) => void) | undefined;

/** Reports a false condition to the listener, if there is one. */
export function invariant(condition: boolean, expected: string): void {
  if (!condition) listener?.(expected);
}

/** Guards a condition that takes a lookup or a loop to compute. */
export function areInvariantsChecked(): boolean {
  return listener !== undefined;
}

/** Replaces the one listener. */
export function listenToInvariants(next: (expected: string) => void): void {
  listener = next;
}
