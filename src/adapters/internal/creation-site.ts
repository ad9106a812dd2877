// Tells a second adapter from the same one that is created again, as by a hot reload or for each request.
// Libraries give their stores no name, so the place in the program that creates an adapter stands for one.

/** Enough to tell apart the callers of a helper function. Deeper frames vary from request to request. */
const FRAMES_MAX = 3;
/** Next.js copies a module into the bundle of each route, so one place in the source becomes many. */
const COPIED_MODULE = /[/\\]\.next[/\\]|webpack-internal:/;

const RECENT: { batch?: Batch | undefined } = {};

/** The adapters that were created without the program yielding in between. */
export interface Batch {
  /** How often each place has created one. */
  readonly turns: Map<string, number>;
  /** Whether the program has only run promise callbacks since, and waited for no input or timer. */
  isCurrent: boolean;
}

export interface CreationSite {
  /** Equal for the same adapter of an unchanged program. */
  readonly place: string;
  /** Like `place`, but each turn of a loop has its own. */
  readonly id: string;
  /** The file of the creating call, which an edit does not change; "" if it is unknown. */
  readonly file: string;
  readonly batch: Batch;
}

/** Returns the place that called `callee`, which must be running. */
export function creationSite(callee: NewableFunction | CallableFunction): CreationSite {
  const trace: { stack?: unknown } = {};
  Error.captureStackTrace(trace, callee);
  const frames = ownFrames(String(trace.stack));
  RECENT.batch ??= beginBatch();
  const { batch } = RECENT;
  if (frames.some((frame) => COPIED_MODULE.test(frame))) return { place: "", id: "", file: "", batch };
  const place = frames.join();
  const turn = batch.turns.get(place) ?? 0;
  batch.turns.set(place, turn + 1);
  return { place, id: `${place}#${turn}`, file: frames[0]?.replace(/(:\d+)+$/, "") ?? "", batch };
}

function beginBatch(): Batch {
  const batch: Batch = { turns: new Map(), isCurrent: true };
  void Promise.resolve().then(() => {
    RECENT.batch = undefined;
    // Requested from a promise callback, this runs after the last of them.
    process.nextTick(() => (batch.isCurrent = false));
  });
  return batch;
}

/** Returns `FILE:LINE:COLUMN` of the application's innermost frames, up to the loader or an event. */
function ownFrames(stack: string): readonly string[] {
  const frames = stack.split("\n").slice(1);
  const end = frames.findIndex((frame) => /\bnode:|at async /.test(frame));
  return (end < 0 ? frames : frames.slice(0, end))
    .filter((frame) => /:\d+\)?$/.test(frame) && !frame.includes("node_modules"))
    .slice(0, FRAMES_MAX)
    .map((frame) => frame.replace(/^\s*at (.*? \()?|\?[^:]*|\)$/g, ""));
}
