// Which build this is: the release, and the commit that it was made from. The build writes it here
// (`esbuild.config.ts`).

declare const BUILD_NAME: string | undefined;

/** Fit for the message `about`. */
export const BUILD: string = typeof BUILD_NAME === "undefined" ? "sources" : BUILD_NAME;
