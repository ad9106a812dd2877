// The values that benchmarks store and encode.

function product(id: number): object {
  return {
    id,
    sku: `SKU-${id}-0042`,
    title: `A product with the number ${id}`,
    price: 19.99 + id,
    inStock: id % 2 === 0,
    tags: ["new", "sale"],
    seller: { id: 7, name: "Shop", rating: 4.5 },
  };
}

export const VALUES = {
  session: {
    cookie: { originalMaxAge: 86_400_000, expires: "2027-01-01T00:00:00.000Z", httpOnly: true, path: "/" },
    user: product(1),
  },
  rows: Array.from({ length: 300 }, (_, id) => product(id)),
  page: '<div class="row"><a href="/p/1">Größe</a></div>'.repeat(2_100),
} as const;
