// This page is rendered once, and cached as a whole.
import { stamp } from "./stamp.js";

export default async function Page() {
  return <p>stamp {await stamp()}</p>;
}
