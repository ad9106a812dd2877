// Empties the cluster before each spec file, because the files share one cluster and some run twice.

import { connect } from "ringhold";

const cache = await connect(process.env.RINGHOLD_URL, { timeout: 10_000 });
await cache.clear();
await cache.close();
