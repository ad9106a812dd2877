// Checks whether the history of one key is linearizable, by the Wing-Gong search with Lowe's memoization, as
// in Porcupine. The search walks calls and returns in time order, and tries to apply each call. It backtracks
// when it reaches the return of a call that is not applied yet. It never revisits a state with the same set
// of applied calls.
//
// An operation with an unknown outcome has no return: it may take effect at any time after its call, or
// never. For a plain register, such a write is dropped if its value was never read, since it cannot affect
// the result.

/** A read or write of a single value (a register). Values are numbered, and 0 means absent. */
export interface RegisterOperation {
  readonly f: "read" | "write";
  /** What was read, or what was written (0 for a delete). */
  readonly state: number;
  readonly callMs: number;
  /** Infinity when the outcome is unknown. */
  readonly returnMs: number;
}

/** One operation on a key of any data type. A `State` is a string or number that encodes the whole value. */
export interface KeyOperation<State> {
  readonly callMs: number;
  /** Infinity when the outcome is unknown. */
  readonly returnMs: number;
  /** Returns the state after this operation, or `undefined` if its result is impossible in `state`. */
  next(state: State): State | undefined;
}

export type Verdict = "linearizable" | "violated" | "unknown";

/** The number of steps after which the linearizability search gives up and returns "unknown". */
const STEPS_MAX = 2_000_000;
/** The subsets of more unknown outcomes than this do not fit into {@link STEPS_MAX}. */
const FEW_UNKNOWNS_MAX = 4;

interface Node {
  /** Index of the operation. */
  readonly operation: number;
  readonly isCall: boolean;
  /** For a call event, the list node of its return event. */
  match: Node | undefined;
  previous: Node | undefined;
  next: Node | undefined;
}

/** Checks whether the reads and writes of one register are linearizable. It starts absent. */
export function checkRegister(operations: readonly RegisterOperation[]): Verdict {
  const relevant = withoutUnreadUnknowns(operations).map(({ f, state, callMs, returnMs }) => ({
    callMs,
    returnMs,
    next: (held: number) => (f === "write" || held === state ? state : undefined),
  }));
  return checkKey(relevant, 0);
}

/** Checks whether the operations on one key are linearizable, starting from the state `initial`. */
export function checkKey<State extends string | number>(
  operations: readonly KeyOperation<State>[],
  initial: State,
): Verdict {
  const verdict = search(operations, initial, Number.POSITIVE_INFINITY);
  if (verdict !== "unknown") return verdict;
  // An outage leaves too many unknown outcomes to try each subset, but few of those writes took effect.
  for (let unknownsMax = 0; unknownsMax <= FEW_UNKNOWNS_MAX; unknownsMax++)
    if (search(operations, initial, unknownsMax) === "linearizable") return "linearizable";
  return "unknown";
}

/** Looks for an order in which at most `unknownsMax` operations with an unknown outcome take effect. */
function search<State extends string | number>(
  relevant: readonly KeyOperation<State>[],
  initial: State,
  unknownsMax: number,
): Verdict {
  const head = buildList(relevant);
  const done = new Uint32Array(Math.ceil(relevant.length / 32));
  const seen = new Set<string>();
  const undo: { node: Node; state: State }[] = [];
  let state = initial;
  let node = head.next;
  let unknowns = 0;
  let pendingReturns = relevant.filter(({ returnMs }) => returnMs !== Number.POSITIVE_INFINITY).length;
  for (let steps = 0; steps < STEPS_MAX; steps++) {
    if (pendingReturns === 0) return "linearizable";
    if (node === undefined) return "violated";
    if (node.isCall) {
      const mayApply = node.match !== undefined || unknowns < unknownsMax;
      const nextState = mayApply ? relevant[node.operation]!.next(state) : undefined;
      if (nextState !== undefined && remember(seen, done, node.operation, nextState)) {
        undo.push({ node, state });
        state = nextState;
        done[node.operation >>> 5]! |= 1 << (node.operation & 31);
        if (relevant[node.operation]!.returnMs !== Number.POSITIVE_INFINITY) pendingReturns--;
        else unknowns++;
        lift(node);
        node = head.next;
      } else {
        node = node.next;
      }
      continue;
    }
    // This operation returned before it was applied, so backtrack by undoing the last applied call.
    const last = undo.pop();
    if (last === undefined) return "violated";
    state = last.state;
    const { operation } = last.node;
    done[operation >>> 5]! &= ~(1 << (operation & 31));
    if (relevant[operation]!.returnMs !== Number.POSITIVE_INFINITY) pendingReturns++;
    else unknowns--;
    unlift(last.node);
    node = last.node.next;
  }
  return "unknown";
}

function withoutUnreadUnknowns(operations: readonly RegisterOperation[]): readonly RegisterOperation[] {
  const read = new Set<number>([0]);
  for (const { f, state } of operations) if (f === "read") read.add(state);
  return operations.filter(({ f, state, returnMs }) => {
    if (returnMs !== Number.POSITIVE_INFINITY) return true;
    return f === "write" && read.has(state);
  });
}

/**
 * Builds a doubly linked list of call and return events in time order, and returns its sentinel head. Calls
 * sort before returns with the same time.
 */
function buildList(operations: readonly Pick<RegisterOperation, "callMs" | "returnMs">[]): Node {
  const events: { atMs: number; node: Node }[] = [];
  for (const [operation, { callMs, returnMs }] of operations.entries()) {
    const call = newNode(operation, true);
    events.push({ atMs: callMs, node: call });
    if (returnMs === Number.POSITIVE_INFINITY) continue;
    const end = newNode(operation, false);
    call.match = end;
    events.push({ atMs: returnMs, node: end });
  }
  events.sort(
    (a, b) =>
      a.atMs - b.atMs || Number(b.node.isCall) - Number(a.node.isCall) || a.node.operation - b.node.operation,
  );
  const head = newNode(-1, true);
  let last = head;
  for (const { node } of events) {
    last.next = node;
    node.previous = last;
    last = node;
  }
  return head;
}

function newNode(operation: number, isCall: boolean): Node {
  return { operation, isCall, match: undefined, previous: undefined, next: undefined };
}

/** Memoizes a search position (`done` plus `operation`, and `state`). Returns `false` if already visited. */
function remember(seen: Set<string>, done: Uint32Array, operation: number, state: string | number): boolean {
  const word = operation >>> 5;
  const bit = 1 << (operation & 31);
  done[word]! |= bit;
  const key = `${nameOf(done)}|${state}`;
  done[word]! &= ~bit;
  if (seen.has(key)) return false;
  seen.add(key);
  return true;
}

/** Encodes the bit set as a short string, by omitting its leading all-one and trailing all-zero words. */
function nameOf(done: Uint32Array): string {
  let [from, to] = [0, done.length];
  while (from < to && done[from] === 0xffff_ffff) from++;
  while (from < to && done[to - 1] === 0) to--;
  let name = `${from}`;
  for (let word = from; word < to; word++) name += `,${done[word]}`;
  return name;
}

/** Unlinks a call and its return from the list. They keep their pointers, so {@link unlift} can undo it. */
function lift(call: Node): void {
  for (const node of [call, call.match]) {
    if (node === undefined) continue;
    node.previous!.next = node.next;
    if (node.next !== undefined) node.next.previous = node.previous;
  }
}

function unlift(call: Node): void {
  for (const node of [call.match, call]) {
    if (node === undefined) continue;
    node.previous!.next = node;
    if (node.next !== undefined) node.next.previous = node;
  }
}
