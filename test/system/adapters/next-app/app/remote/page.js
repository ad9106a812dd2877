// This page is rendered for each request, from data in the `remote` cache handler.
import { connection } from "next/server";
import { Suspense } from "react";
import { remoteStamp } from "../stamp.js";

async function Remote() {
  await connection();
  return <p>stamp {await remoteStamp()}</p>;
}

export default function Page() {
  return (
    <Suspense>
      <Remote />
    </Suspense>
  );
}
