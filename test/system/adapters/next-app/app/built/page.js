// This page has no tags, and shows whether the build or a server rendered it.
export default function Page() {
  return <p>stamp {process.env.RENDERED_BY ?? "server"}</p>;
}
