import { TestRunner } from "vitest";
import { withSoakShare } from "../../support/soak-share.ts";

export default withSoakShare(TestRunner);
