// Keeps the local caches of an application's environments (values of NODE_ENV) apart.
//
// An application has a few numbered topics. A process uses the first host among them that accepts its
// environment, or else starts one under the first free topic. A topic named after the environment would be
// simpler, but would part `next start`, which sets NODE_ENV itself, from a worker or script that has none.

/** With more environments at once, `createCache` fails. */
export const ENVIRONMENTS_MAX = 4;

/** The environments that frameworks set by themselves. Any other is set to get a separate instance. */
const IMPLICIT = ["production", "development"];

/** Whether processes with these values of NODE_ENV share a cache. "" stands for none. */
export function mayShare(one: string, other: string): boolean {
  const given = [one, other].filter((environment) => environment !== "");
  return one === other || (given.length === 1 && IMPLICIT.includes(given[0]!));
}

/** The topics of an application's local caches. The first is the only one that 0.10.0 knows. */
export function topicsOf(application: string): string[] {
  return Array.from({ length: ENVIRONMENTS_MAX }, (_, index) =>
    index === 0 ? application : `${application}\n${index}`,
  );
}
