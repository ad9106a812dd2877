import { tracingChannel } from "node:diagnostics_channel";
import { revalidatePath, revalidateTag } from "next/cache";
import { connection } from "next/server";

let callsInFlight = 0;
tracingChannel("ringhold:call").subscribe({ start: () => callsInFlight++, asyncEnd: () => callsInFlight-- });

export async function POST(request) {
  const { path, profile } = await request.json();
  if (path === undefined) revalidateTag("stamp", profile);
  else revalidatePath(path);
  return Response.json(null);
}

/**
 * Reports the cache handlers' calls in flight. The test polls this, because Next.js responds before the
 * handlers have stored a revalidation.
 */
export async function GET() {
  await connection();
  return Response.json(callsInFlight);
}
