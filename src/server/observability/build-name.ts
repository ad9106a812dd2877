// The name of this build: its release and commit. The bundler injects it (`esbuild.config.ts`).

declare const BUILD_NAME: string | undefined;

/** The build name that nodes report to each other; "sources" when running unbundled. */
export const BUILD: string = typeof BUILD_NAME === "undefined" ? "sources" : BUILD_NAME;
