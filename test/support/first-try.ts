/**
 * Default retry fields for a write request in tests: the first attempt, which the node may forward to the
 * usual coordinator, and which has no deadline.
 */
export const FIRST_TRY = { attempt: 1, isDecidedHere: false, notAfter: 0, begunAt: 0 } as const;
