import { afterEach, expect, test, vi } from "vitest";
import { AdmissionControl, TARGET_MS } from "../../../../src/core/node/admission-control.ts";
import { connect } from "../../../../src/index.ts";
import { waitFor } from "../../../../src/local/wait.ts";
import { start, stopNodes } from "../../../support/redis-nodes.ts";

afterEach(async () => {
  vi.restoreAllMocks();
  await stopNodes();
});

test("a node logs overloaded with the address of its client if the client's requests keep waiting", async () => {
  const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  const cache = await connect((await start({ logger })).url);
  const { refuses } = AdmissionControl.prototype;
  vi.spyOn(AdmissionControl.prototype, "refuses").mockImplementation(function (
    this: AdmissionControl,
    frame,
    nowMs,
  ) {
    return refuses.call(this, { ...frame, waitedMs: TARGET_MS }, nowMs);
  });
  const logged = () => logger.warn.mock.calls.find(([, text]) => text.startsWith("overloaded"))?.[0];

  const calling = setInterval(() => cache.get("key").catch(() => {}), 20);
  try {
    await waitFor(() => logged() !== undefined, { what: "the log line" });
  } finally {
    clearInterval(calling);
    await cache.close();
  }

  expect(logged()).toMatchObject({ client: expect.stringContaining("127.0.0.1") });
});
