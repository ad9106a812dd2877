// Next.js 16 bundles the cache handlers into middleware, which runs in the edge runtime.
export function middleware() {}
