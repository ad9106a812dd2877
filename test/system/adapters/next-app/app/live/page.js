// This page is rendered for each request, from the cached result of a function.
import { connection } from "next/server";
import { Suspense } from "react";
import { stamp } from "../stamp.js";

async function Live() {
  await connection();
  return <p>stamp {await stamp()}</p>;
}

export default function Page() {
  return (
    <Suspense>
      <Live />
    </Suspense>
  );
}
