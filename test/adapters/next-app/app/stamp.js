import { cacheLife, cacheTag } from "next/cache";

/** Another one each time that it is made. */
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
