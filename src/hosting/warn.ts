// Process warnings, for problems that must not fail an application's start and must not go unnoticed.

/** Emits a `RingholdWarning`, which Node.js prints on stderr. */
export function warn(message: string): void {
  process.emitWarning(message, { type: "RingholdWarning" });
}

/** Like {@link warn}, but without waiting for the next tick, which an exiting process does not have. */
export function warnNow(message: string): void {
  process.emit("warning", Object.assign(new Error(message), { name: "RingholdWarning" }));
}
