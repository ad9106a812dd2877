// The release and commit of the running code. The bundler injects them (`.build/main.ts`).

declare const BUILD_NAME: string | undefined;

/** The release and commit of the running code, or "sources" if it is not bundled. Nodes exchange it. */
export const BUILD: string = typeof BUILD_NAME === "undefined" ? "sources" : BUILD_NAME;
