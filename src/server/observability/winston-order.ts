// Finds the order of arguments that a method of a winston logger takes. winston wants the message first, but
// an application may have wrapped a method to take pino's order, or in winston's order to add to its lines.
// Only the result tells them apart. So the first line is held back until it is seen to have the message.

/** Calls the method with one line. */
type Log = (isTextFirst: boolean) => void;

interface HeldWrite {
  readonly message: unknown;
  readonly release: () => void;
}

/** What one call of the method did. */
interface Attempt {
  readonly writes: readonly HeldWrite[];
  readonly hasThrown: boolean;
}

/** Writes one line, and returns whether the text goes first. It does, unless only pino's order works. */
export function findWinstonOrder(logger: object, log: Log, text: string): boolean {
  const hasText = ({ writes }: Attempt): boolean =>
    writes.some(
      ({ message }) =>
        typeof message === "string" && message.includes(text) && !message.includes("[object Object]"),
    );
  const first = withHeldWrites(logger, () => log(true));
  const isWrong = (first.hasThrown || first.writes.length > 0) && !hasText(first);
  const second = isWrong ? withHeldWrites(logger, () => log(false)) : undefined;
  const kept = second !== undefined && hasText(second) ? second : first;
  for (const { release } of kept.writes) release();
  return kept === first;
}

/** A wrapper may write through a parent or a child, so `write` is shadowed in winston's class. */
function withHeldWrites(logger: object, call: () => void): Attempt {
  const writes: HeldWrite[] = [];
  let shared = logger;
  while (!Object.hasOwn(shared, "transports") && "transports" in (Object.getPrototypeOf(shared) ?? {}))
    shared = Object.getPrototypeOf(shared);
  const own = Object.getOwnPropertyDescriptor(shared, "write");
  const write = Reflect.get(shared, "write");
  function value(this: unknown, line: { readonly message?: unknown }): boolean {
    writes.push({ message: line.message, release: () => Reflect.apply(write, this, [line]) });
    return true;
  }
  Reflect.defineProperty(shared, "write", { value, configurable: true });
  try {
    call();
    return { writes, hasThrown: false };
  } catch {
    return { writes, hasThrown: true };
  } finally {
    if (own === undefined) Reflect.deleteProperty(shared, "write");
    else Reflect.defineProperty(shared, "write", own);
  }
}
