// This page is rendered for each request, from the cached result of a `fetch`.
import { connection } from "next/server";
import { Suspense } from "react";

async function Fetched() {
  await connection();
  const response = await fetch(process.env.SOURCE_URL, { cache: "force-cache", next: { tags: ["stamp"] } });
  return <p>stamp {await response.text()}</p>;
}

export default function Page() {
  return (
    <Suspense>
      <Fetched />
    </Suspense>
  );
}
