// Stores pages, routes and fetched data.

import { createCache } from "ringhold";
import { pageCacheHandler } from "ringhold/next";

export default pageCacheHandler(createCache(), { prefix: "next:" });
