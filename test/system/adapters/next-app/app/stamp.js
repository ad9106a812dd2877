import { cacheLife, cacheTag } from "next/cache";

/** Returns a random ID, which changes whenever Next.js recomputes this cached function. */
export async function stamp() {
  "use cache";
  cacheTag("stamp");
  cacheLife("hours");
  return crypto.randomUUID();
}

export async function remoteStamp() {
  "use cache: remote";
  cacheTag("stamp");
  cacheLife("hours");
  return crypto.randomUUID();
}

/** Gives the calling page a `revalidate` period, and no tag. */
export async function hourly() {
  "use cache";
  cacheLife("hours");
}
