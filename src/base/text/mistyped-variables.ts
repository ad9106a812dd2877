// Finds environment variables that are near misses of Ringhold's. They would be ignored without a word.

import { optionsWhere, variableOf } from "../node-option-table.ts";
import { nearestName } from "./did-you-mean.ts";

const PREFIX = "RINGHOLD";

/** Every variable that `createCache` or a command reads or sets, without the prefix. A node's come first. */
export const VARIABLES: readonly string[] = `
  URL ${optionsWhere(({ help }) => help)
    .map(variableOf)
    .join(" ")}
  SECRET USER TLS_CA TLS_CERT TLS_KEY IN_PROCESS LOCAL CORES
  ALLOW AS BY CHECK DETACH DRY_RUN FOLLOW FOR IF_ABSENT IF_PRESENT IF_VERSION JSON KEY KEYS KILL_AFTER LEASE
  LIMIT LOCK_TOKEN MEASURE NODES PINNED PORT PREFIX PRINT READS REDIS_PORT RUNNING SIMULATE SKIP STATE SURVIVE
  TIMEOUT TIME_ZONE TTL TTL_UNIT VALUE WAIT WATCH WRITES YES`
  .trim()
  .split(/\s+/);

/** What Kubernetes and Docker define for each service, such as RINGHOLD_NODES_PORT for `ringhold-nodes`. */
const SERVICE_LINK = /_(SERVICE_HOST|PORT)(_|$)/;

/** Returns a remark for each variable that resembles one that is not set. Never quotes a value. */
export function mistypedVariables(environment: Readonly<Record<string, string | undefined>>): string[] {
  return Object.keys(environment).flatMap((name) => {
    const [, prefix = "", rest = ""] = /^([a-z]+)[_-](.+)/i.exec(name) ?? [];
    if (nearestName(prefix, [PREFIX]) === undefined || SERVICE_LINK.test(name) || !environment[name])
      return [];
    const nearest = nearestName(
      rest,
      VARIABLES.filter((known) => hasWordsOf(rest, known)),
    );
    if (nearest === undefined || environment[`${PREFIX}_${nearest}`]) return [];
    return [`The variable ${name} is ignored: did you mean ${PREFIX}_${nearest}?`];
  });
}

/** A name that lacks a word or has another is the application's own: VERSION is no typo of IF_VERSION. */
function hasWordsOf(name: string, known: string): boolean {
  const [words, knownWords] = [name.toUpperCase().split(/[_-]/), known.split("_")];
  if (words.length !== knownWords.length) return words.join("") === knownWords.join("");
  return words.every((word, index) => nearestName(word, knownWords.slice(index, index + 1)) !== undefined);
}
