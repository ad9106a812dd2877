import { startCluster } from "ringhold/testing";

export default async function setup() {
  globalThis.cluster ??= await startCluster({ redis: true }); // Jest's watch mode calls this for each run
  Object.assign(process.env, globalThis.cluster.env, { REDIS_URL: globalThis.cluster.redisUrl });
}
