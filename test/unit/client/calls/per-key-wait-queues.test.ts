import fc from "fast-check";
import { expect, test } from "vitest";
import { PerKeyWaitQueues } from "../../../../src/client/calls/per-key-wait-queues.ts";

test("PerKeyWaitQueues gives a turn to just those callers that no earlier one shares a key with", async () => {
  const step = fc.oneof(fc.subarray(["a", "b", "c"]), fc.nat());
  const property = fc.asyncProperty(fc.array(step, { maxLength: 40 }), async (steps) => {
    const queues = new PerKeyWaitQueues();
    const callers: { keys: string[]; hasTurn: boolean; leave: () => void }[] = [];
    for (const each of steps) {
      if (typeof each === "number") callers.splice(each % callers.length, 1)[0]?.leave();
      else {
        const { turn, leave } = queues.join(each);
        const caller = { keys: each, hasTurn: false, leave };
        callers.push(caller);
        void turn.then(() => Object.assign(caller, { hasTurn: true }));
      }
      await Promise.resolve();

      const isFirst = (key: string, index: number) =>
        callers.findIndex(({ keys }) => keys.includes(key)) === index;
      for (const [index, { keys, hasTurn }] of callers.entries())
        expect(hasTurn).toBe(keys.every((key) => isFirst(key, index)));
      expect(queues.has("a")).toBe(callers.some(({ keys }) => keys.includes("a")));
    }
  });

  await fc.assert(property, { seed: 1 });
});
