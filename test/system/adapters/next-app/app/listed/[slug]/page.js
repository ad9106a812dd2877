// For Next.js 15, next.spec.mjs adds `dynamicParams = false`, which `cacheComponents` does not allow.
export { default } from "../../page.js";

export const generateStaticParams = () => [{ slug: "one" }];
