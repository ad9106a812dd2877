// Numbers as C prints them: Redis and its libraries write a script's numbers with `%.17g` and `%.14g`.

/** Formats a number like C's `printf("%.<digits>g")`. */
export function formatNumber(value: number, digits: number): string {
  if (Number.isNaN(value)) return "nan";
  if (!Number.isFinite(value)) return value > 0 ? "inf" : "-inf";
  if (value < 0 || Object.is(value, -0)) return `-${formatNumber(-value, digits)}`;
  if (Number.isSafeInteger(value) && value < 10 ** digits) return String(value);
  const [mantissa = "", exponentText = "0"] = toExponential(value, digits).split("e");
  const exponent = Number(exponentText);
  if (exponent < -4 || exponent >= digits) {
    const sign = exponent < 0 ? "-" : "+";
    return `${withoutZeros(mantissa)}e${sign}${String(Math.abs(exponent)).padStart(2, "0")}`;
  }
  const figures = mantissa.replace(".", "");
  if (exponent < 0) return withoutZeros(`0.${"0".repeat(-exponent - 1)}${figures}`);
  return withoutZeros(`${figures.slice(0, exponent + 1)}.${figures.slice(exponent + 1)}`);
}

/** Like `Number.toExponential`, but rounds an exact half to even, as C does, and not up. */
function toExponential(value: number, digits: number): string {
  const longer = value.toExponential(digits);
  const isHalfAfterEven = /[02468]5e/.test(longer) && value.toExponential(100).replace(/0+e/, "e") === longer;
  return isHalfAfterEven ? longer.replace("5e", "e") : value.toExponential(digits - 1);
}

/** Strips the trailing zeros of a decimal fraction. */
function withoutZeros(text: string): string {
  return text.includes(".") ? text.replace(/\.?0*$/, "") : text;
}
