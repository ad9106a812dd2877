// Which build this is: the release, and the commit that it was made from. The build writes it here
// (`esbuild.config.ts`).

declare const BUILD_NAME: string | undefined;

/** The build name, as sent in the `about` message. */
export const BUILD: string = typeof BUILD_NAME === "undefined" ? "sources" : BUILD_NAME;
