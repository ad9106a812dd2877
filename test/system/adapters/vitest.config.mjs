// Runs the same specs as two Vitest projects. "current" uses the libraries in ./package.json, and "previous"
// uses their preceding major versions, from previous/package.json.

import { join } from "node:path";

const PREVIOUS = join(import.meta.dirname, "previous");

/** The specs of libraries that have a previous major version. */
const WITH_PREVIOUS = [
  ...["apollo", "express-session", "keyv", "keyv-suite"],
  ...["manual", "next", "opentelemetry", "prefixes", "rate-limit", "session-changes", "unstorage"],
].map((name) => `${name}.spec.mjs`);

/** Resolves packages in previous/ first, and then in this folder. */
const previousFirst = {
  name: "previous-first",
  enforce: "pre",
  resolveId(source, importer, options) {
    const isPackage = /^[@a-z]/.test(source) && !/^(node:|vitest)/.test(source);
    if (!isPackage || !importer?.endsWith(".spec.mjs")) return undefined;
    return this.resolve(source, join(PREVIOUS, "package.json"), options);
  },
};

const common = {
  fileParallelism: false,
  testTimeout: 120_000,
  hookTimeout: 120_000,
  runner: "./runner.mjs",
  setupFiles: ["empty-cluster.mjs"],
  tags: [{ name: "soak", description: "Too long for every commit: CI runs one share of these." }],
};

export default {
  test: {
    fileParallelism: false,
    projects: [
      // Keyv's own suite is published for Keyv 5 only.
      {
        test: {
          ...common,
          name: "current",
          include: ["{,recipes/,shops/}*.spec.mjs"],
          exclude: ["keyv-suite.spec.mjs"],
        },
      },
      {
        plugins: [previousFirst],
        test: { ...common, name: "previous", include: WITH_PREVIOUS, env: { LIBRARIES: PREVIOUS } },
      },
    ],
  },
};
