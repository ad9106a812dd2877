// The end of a process whose system cannot raise the signal.

import { expect, onTestFinished, test, vi } from "vitest";
import { exitBySignal } from "../../../../src/io/os/exit-by-signal.ts";

test("exitBySignal exits with 129 when raising SIGHUP throws, as on Windows", () => {
  onTestFinished(() => void vi.restoreAllMocks());
  vi.spyOn(process, "kill").mockImplementation(() => {
    throw new Error("kill ENOSYS");
  });
  vi.spyOn(process, "exit").mockImplementation((code) => {
    throw new Error(`exit ${code}`);
  });

  expect(() => exitBySignal("SIGHUP")).toThrow("exit 129");
});
