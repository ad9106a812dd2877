// Only the build can render this page, as when it reads files that are not deployed.
export default function Page() {
  if (process.env.RENDERED_BY === undefined) throw new Error("A server rendered /build-only");
  return <p>stamp build</p>;
}
