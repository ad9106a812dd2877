// Requests that clients have sent to nodes, by the nodes' own metrics.

/** The sum of `ringhold_requests_total` over the nodes with these URLs. */
export async function countRequests(nodes: readonly { readonly url: string }[]): Promise<number> {
  let sum = 0;
  for (const { url } of nodes) {
    const page = await (await fetch(`http://${new URL(url).host}/metrics`)).text();
    for (const [, count] of page.matchAll(/^ringhold_requests_total\{.*\} (\d+)$/gm)) sum += Number(count);
  }
  return sum;
}
