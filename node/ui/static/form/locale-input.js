// Parses numbers and dates in the formats of different locales. Ambiguous input is rejected with
// an error that shows both interpretations. The browser's locale is ignored, because it often
// differs from the user's.

/**
 * One pattern per decimal separator. All groups of three digits must use the same group separator.
 */
const NUMBER_PATTERNS = [
  [".", ",", String.raw`|[1-9]\d?(?:,\d\d)+,\d{3}`],
  [",", ".", ""],
].map(
  ([point, group, indian]) =>
    new RegExp(
      String.raw`^(?<sign>[-+]?)(?<whole>\d*|[1-9]\d{0,2}(?<group>[${group} '])\d{3}(?:\k<group>\d{3})*${indian})(?:[${point}](?<fraction>\d*))?(?<exponent>[eE][-+]?\d+)?$`,
    ),
);

/** Replaces full-width digits and typographic signs. */
const normalize = (text) =>
  text
    .trim()
    .replace(/[！-～]/g, (char) => char.normalize("NFKC"))
    .replace(/[−–]/g, "-")
    .replaceAll("’", "'")
    .replace(/\s/g, " ");

/**
 * Returns a number as JSON, keeping all its digits. Throws a user-facing error if the input is
 * invalid or ambiguous.
 */
export function parseNumber(text, integer) {
  const input = normalize(text);
  const candidates = new Set(
    NUMBER_PATTERNS.map((pattern) => input.match(pattern)?.groups)
      .filter((parts) => parts?.whole || parts?.fraction)
      .filter((parts) => !(parts.exponent && /\D/.test(parts.whole)))
      .map(
        (parts) =>
          parts.sign.replace("+", "") +
          (parts.whole.replace(/\D/g, "").replace(/^0+/, "") || "0") +
          (parts.fraction ? `.${parts.fraction}` : "") +
          (parts.exponent ?? ""),
      ),
  );
  const [number, other] = candidates;
  if (number === undefined) {
    throw new Error(
      `"${text}" is not a number. Enter a value like ${integer ? "1234" : "1234.5 or 1234,5"}, without a unit.`,
    );
  }
  if (other !== undefined) {
    const decimal = input.endsWith("0") ? input.replace(/[.,]?0{1,3}$/, "") : `${input}0`;
    throw new Error(
      `"${input}" is ambiguous. Write ${input.replace(/[.,]/, "")}${integer && /[.,]/.test(decimal) ? "" : ` or ${decimal}`}.`,
    );
  }
  if (integer && !/^-?\d+(\.0+)?$/.test(number)) {
    throw new Error(`"${text}" is not a whole number.`);
  }
  return integer ? number.replace(/\.0+$/, "") : number;
}

/**
 * Returns a date in the form 2026-12-31. Throws a user-facing error if the input is invalid or
 * ambiguous.
 */
export function parseDate(text) {
  const [, first, separator, second, third] =
    normalize(text).match(/^(\d{4}|\d\d?)([-./]) ?(\d\d?)\2 ?(\d{4}|\d\d?)\.?$/) ?? [];
  const orders =
    first?.length === 4
      ? [[first, second, third]]
      : third?.length === 4
        ? [
            [third, second, first],
            [third, first, second],
          ]
        : [];
  const isValid = (day) =>
    !Number.isNaN(Date.parse(day)) && new Date(day).toISOString().startsWith(day);
  const [day, other] = new Set(
    orders.map((parts) => parts.map((part) => part.padStart(2, "0")).join("-")).filter(isValid),
  );
  if (day === undefined) {
    throw new Error(`"${text}" is not a valid date. Enter a date like 2026-12-31 or 31.12.2026.`);
  }
  // With dots, the day comes first.
  if (other !== undefined && separator !== ".") {
    const describe = (date) =>
      `${date} for ${new Date(date).toLocaleDateString("en-GB", { day: "numeric", month: "long", timeZone: "UTC" })}`;
    throw new Error(`"${text}" is ambiguous. Write ${describe(day)}, or ${describe(other)}.`);
  }
  return day;
}
