// Pages with a `revalidate` period that only the build can render.
import { notFound } from "next/navigation";
import { hourly } from "../../stamp.js";

export const generateStaticParams = () => [{ failure: "throws" }, { failure: "missing" }];

export default async function Page({ params }) {
  const { failure } = await params;
  await hourly();
  if (process.env.RENDERED_BY !== undefined) return <p>stamp build</p>;
  if (failure === "missing") notFound();
  throw new Error("A server rendered /build-only/throws, as expected");
}
