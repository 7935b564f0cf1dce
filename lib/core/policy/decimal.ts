/** Exact decimal numbers. Their sum is independent of order, unlike a floating-point sum such as 0.1 + 0.2 + 0.3. */

/** The number `units / 10^places`, normalised to the fewest places. */
export interface Decimal {
  readonly units: bigint;
  readonly places: number;
}

export const ZERO: Decimal = { units: 0n, places: 0 };

/** Limits on the digits before and after the point. They keep arithmetic fast. */
const DIGITS_MAX = 40;
export const PLACES_MAX = 20;

const NUMBER = /^(-?(?:0|[1-9]\d{0,39}))(?:\.(\d{1,40}))?(?:[eE]([+-]?\d{1,2}))?$/;

/** Parses a number; undefined if the text is not a number or has too many digits. */
export function decimalOf(text: string): Decimal | undefined {
  const found = NUMBER.exec(text);
  if (found === null) return undefined;
  const [, whole = "", fraction = "", exponent = "0"] = found;
  const places = fraction.length - Number(exponent);
  if (places < -DIGITS_MAX) return undefined;
  const digits = BigInt(whole + fraction);
  const number = places < 0 ? { units: digits * 10n ** BigInt(-places), places: 0 } : normalise(digits, places);
  return number.places <= PLACES_MAX && textOfDecimal(number).length <= DIGITS_MAX + PLACES_MAX ? number : undefined;
}

export function addDecimals(a: Decimal, b: Decimal): Decimal {
  if (a.places === 0 && b.places === 0) return { units: a.units + b.units, places: 0 };
  const places = Math.max(a.places, b.places);
  const unitsOf = (one: Decimal): bigint => one.units * 10n ** BigInt(places - one.places);
  return normalise(unitsOf(a) + unitsOf(b), places);
}

/** Whether the number is within a counter's range of ±(2^53 - 1). */
export function isCountable({ units, places }: Decimal): boolean {
  return Number.isSafeInteger(Number(units / 10n ** BigInt(places)));
}

export function negative({ units, places }: Decimal): Decimal {
  return { units: -units, places };
}

/** Formats the number as JSON, without an exponent. */
export function textOfDecimal({ units, places }: Decimal): string {
  if (places === 0) return String(units);
  const digits = String(units < 0n ? -units : units).padStart(places + 1, "0");
  return `${units < 0n ? "-" : ""}${digits.slice(0, -places)}.${digits.slice(-places)}`;
}

function normalise(units: bigint, places: number): Decimal {
  let rest = units;
  let left = places;
  while (left > 0 && rest % 10n === 0n) {
    rest /= 10n;
    left -= 1;
  }
  return { units: rest, places: left };
}
