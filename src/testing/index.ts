// The entry point `ringhold/testing`.

export type { TestClusterOptions, TestNodeOptions } from "./options.ts";
export { startCluster } from "./start-cluster.ts";
export type { TestCluster } from "./test-cluster.ts";
