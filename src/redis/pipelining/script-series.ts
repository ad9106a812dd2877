// A series is a run of scripts with the same keys in a batch. They run in turn, and each knows those behind
// it, so that they can share a trip to the script thread (`commands/script-evaluation.ts`).

import type { Context, ViewRun } from "../calls/command-context.ts";
import type { KeyView } from "../keyspace/transaction-view.ts";
import type { Reply } from "../protocol/reply.ts";

export class ScriptSeries {
  readonly #scripts: ViewRun<Reply>[] = [];
  #last: Promise<unknown>;

  /** @param ready Settles when the first script may run. */
  constructor(ready: Promise<unknown> = Promise.resolve()) {
    this.#last = ready;
  }

  run(script: ViewRun<Reply>, view: KeyView, context: Context): Promise<Reply> {
    const count = this.#scripts.push(script);
    const reply = this.#last.then(() =>
      view.failure === undefined ? script.run(view, context, this.#scripts.slice(count)) : null,
    );
    this.#last = reply;
    return reply;
  }
}
