// Parses and formats durations and sizes such as "30s", "5m" and "256mb". Numbers are milliseconds and bytes.

const DURATION = /^(\d+(?:\.\d+)?)\s*(ms|s|m|h|d)$/;
const DURATION_UNITS_MS = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;
const SIZE = /^(\d+(?:\.\d+)?)\s*(?:([kmg])i?)?b?$/i;
const SIZE_UNITS = { b: 1, k: 1024, m: 1024 ** 2, g: 1024 ** 3 } as const;
const COUNT = /^([\d_.,]+)\s*([kmbg]?)$/i;
/** Commas that separate thousands, also in the Indian way (10,00,000). Others make a list, or a decimal. */
const GROUPED = /^[1-9]\d{0,2}(?:,\d{2})*(?:,\d{3})+(?:\.\d+)?$/;
const COUNT_UNITS: Readonly<Record<string, number>> = { "": 1, k: 1e3, m: 1e6, b: 1e9, g: 1e9 };

/** Parses a duration (`"250ms"`, `"30s"`, `"5m"`, `"2h"`, `"1d"`) to milliseconds; `undefined` if invalid. */
export function parseDurationMs(text: string): number | undefined {
  const match = DURATION.exec(text.trim());
  if (match === null) return undefined;
  return Number(match[1]) * DURATION_UNITS_MS[match[2] as keyof typeof DURATION_UNITS_MS];
}

/**
 * Parses the duration in a flag or an environment variable, where a bare number is milliseconds. A bare
 * number from 1 to 999 was probably meant as seconds, and comes with a remark for the user.
 */
export function parseDurationSetting(text: string): {
  readonly ms: number | undefined;
  readonly remark?: string;
} {
  if (!/^\d+$/.test(text.trim())) return { ms: parseDurationMs(text) };
  const ms = Number(text);
  if (ms === 0 || ms >= 1000) return { ms };
  return { ms, remark: `${ms} is ${ms} milliseconds: write ${ms}s for seconds, or ${ms}ms` };
}

/** Parses a size (`"256mb"`, `"256Mi"`, `"1.5G"`; powers of 1024) to bytes; `undefined` if invalid. */
export function parseBytes(text: string): number | undefined {
  const match = SIZE.exec(text.trim());
  if (match === null) return undefined;
  const unit = (match[2] ?? "b").toLowerCase() as keyof typeof SIZE_UNITS;
  return Math.floor(Number(match[1]) * SIZE_UNITS[unit]);
}

/** Parses a finite number; returns `undefined` for any other text. */
export function numberIn(text: string): number | undefined {
  const value = text.trim() === "" ? Number.NaN : Number(text);
  return Number.isFinite(value) ? value : undefined;
}

/** Parses a count (`"50m"`, `"1.5k"`, `"1_500"`, `"20,000"`; powers of 1000); `undefined` if invalid. */
export function parseCount(text: string): number | undefined {
  const [, digits = "", unit = ""] = COUNT.exec(text.trim()) ?? [];
  if (digits.includes(",") && !GROUPED.test(digits)) return undefined;
  const count = Number(digits.replaceAll(/[_,]/g, "") || Number.NaN) * COUNT_UNITS[unit.toLowerCase()]!;
  return count <= Number.MAX_SAFE_INTEGER ? Math.round(count) : undefined;
}

/** Returns a remark for the user if a valid count may have been meant as a list, such as `64,128`. */
export function remarkOnCount(text: string): string | undefined {
  const count = parseCount(text);
  if (count === undefined || !text.includes(",") || text.includes(",0")) return undefined;
  return `${text} is read as the one number ${count}, not as a list`;
}

/** Formats a size for display, such as `"1.5 MiB"`. */
export function formatBytes(bytes: number): string {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let size = bytes;
  let unit = 0;
  while (size >= 1024 && unit < units.length - 1) {
    size /= 1024;
    unit++;
  }
  return `${unit === 0 ? size : size.toFixed(1)} ${units[unit]}`;
}

/** Formats a duration for display, such as `"850 ms"`, `"4.2 s"` or `"3 min"`. */
export function formatDuration(ms: number): string {
  if (ms < 1000) return `${Math.round(ms)} ms`;
  if (ms < 120_000) return `${(ms / 1000).toFixed(1)} s`;
  return `${Math.round(ms / 60_000)} min`;
}

const SPAN_UNITS = [
  [86_400, "days"],
  [3_600, "h"],
  [60, "min"],
  [1, "s"],
] as const;

/** Formats a longer duration in up to two units, and never rounds up: `"90 s"`, `"2 days 13 h"`. */
export function formatSpan(ms: number): string {
  const seconds = Math.floor(Math.max(0, ms) / 1000);
  const index = SPAN_UNITS.findIndex(([size]) => seconds >= 2 * size);
  const [large, small] = index === -1 ? [] : SPAN_UNITS.slice(index);
  if (large === undefined || small === undefined) return `${seconds} s`;
  const rest = Math.floor((seconds % large[0]) / small[0]);
  return `${Math.floor(seconds / large[0])} ${large[1]}${rest === 0 ? "" : ` ${rest} ${small[1]}`}`;
}
