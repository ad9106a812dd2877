// POST /refresh expires the prices on all servers. A real application authenticates this request.

import { revalidateTag } from "next/cache";

export function POST() {
  revalidateTag("prices", { expire: 0 });
  return new Response(null, { status: 204 });
}
