// Stores the results of "use cache".

import { createCache } from "ringhold";
import { componentCacheHandler } from "ringhold/next";

export default componentCacheHandler(createCache(), { prefix: "next:" });
