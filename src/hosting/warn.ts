// Process warnings, for problems that must not fail an application's start and must not go unnoticed.

/** Emits a `RingholdWarning`, which Node.js prints on stderr. */
export function warn(message: string): void {
  process.emitWarning(message, { type: "RingholdWarning" });
}
