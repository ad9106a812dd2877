import { TestRunner } from "vitest";
import { withSoakShare } from "./soak-share.ts";

export default withSoakShare(TestRunner);
