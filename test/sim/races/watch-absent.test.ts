// WATCH of an absent key. A delete that finds nothing is no change, but must not hide the change before it.

import { expect, test } from "vitest";
import { loadHashes } from "../../../src/io/hashes.ts";
import { firstIfQuick } from "../../support/budget.ts";
import { send } from "../../support/redis-words.ts";
import { ENTRANCES, RaceCluster } from "./cluster.ts";

const hashes = await loadHashes();
const SETTINGS = [...ENTRANCES.map((at) => ({ at, replicas: 3 })), { at: "r1" as const, replicas: 1 }];

test.each(firstIfQuick(SETTINGS))(
  "EXEC at $at with $replicas replicas is aborted only if a watched key existed between repeated deletes",
  async ({ at, replicas }) => {
    const cluster = await RaceCluster.start({ write: "quorum", replicas, ahead: "r1", seed: 1 }, { hashes });
    const [watcher, rival] = cluster.callers;
    const [redis, cache] = [rival.connections.replica, rival.caches.r1];
    const steps: Record<string, (key: string) => Promise<unknown>> = {
      set: (key) => send(redis, ["set", key, "v"]),
      del: (key) => send(redis, ["del", key]),
      getdel: (key) => send(redis, ["getdel", key]),
      multi: (key) => send(redis, ["multi"], ["del", key], ["set", `${key}2`, "v"], ["exec"]),
      list: (key) =>
        Promise.all([cache.delete(key), cache.set(key, 1), cache.delete(key), cache.delete(key)]),
    };
    const isAborted = async (story: string, isWritten: boolean) => {
      const key = `${cluster.nextPrefix()}a`;
      const own = (...commands: string[][]) =>
        cluster.perform(watcher, () => send(watcher.connections[at], ...commands));
      for (const step of story.split(" "))
        await (step === "WATCH" ? own(["watch", key]) : cluster.perform(rival, () => steps[step]!(key)));
      return (await own(["multi"], ["set", isWritten ? key : `${key}3`, "v"], ["exec"])).endsWith("*-1\r\n");
    };
    const expected = {
      "WATCH set del del": true,
      "WATCH set del del del": true,
      "WATCH set del getdel": true,
      "WATCH set del multi": true,
      "WATCH list": true,
      "set del del WATCH set del del": true,
      "WATCH del getdel multi": false,
      "set del WATCH del del": false,
      "set del del WATCH del getdel multi": false,
    };

    for (const isWritten of [true, false]) {
      const outcomes: Record<string, boolean> = {};
      for (const story of Object.keys(expected)) outcomes[story] = await isAborted(story, isWritten);
      expect(outcomes).toEqual(expected);
    }
  },
);
