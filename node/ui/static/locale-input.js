// Numbers and dates as people in different countries type them. What has two meanings is refused
// with both, whatever the browser's language: that is often not the language of the person.

/** For each decimal separator, a number whose groups of three digits have one other separator. */
const NUMBERS = [
  [".", ",", String.raw`|[1-9]\d?(?:,\d\d)+,\d{3}`],
  [",", ".", ""],
].map(
  ([point, group, indian]) =>
    new RegExp(
      String.raw`^(?<sign>[-+]?)(?<whole>\d*|[1-9]\d{0,2}(?<group>[${group} '])\d{3}(?:\k<group>\d{3})*${indian})(?:[${point}](?<fraction>\d*))?(?<exponent>[eE][-+]?\d+)?$`,
    ),
);

/** Replaces full-width digits and typographic signs. */
const plain = (text) =>
  text
    .trim()
    .replace(/[！-～]/g, (sign) => sign.normalize("NFKC"))
    .replace(/[−–]/g, "-")
    .replaceAll("’", "'")
    .replace(/\s/g, " ");

/** Returns the JSON of a typed number, with all its digits. It throws a sentence if there is not exactly one. */
export function readNumber(text, whole) {
  const typed = plain(text);
  const readings = new Set(
    NUMBERS.map((pattern) => typed.match(pattern)?.groups)
      .filter((parts) => parts?.whole || parts?.fraction)
      .filter((parts) => !(parts.exponent && /\D/.test(parts.whole)))
      .map(
        (parts) =>
          `${parts.sign.replace("+", "")}${parts.whole.replace(/\D/g, "").replace(/^0+/, "") || "0"}${parts.fraction ? `.${parts.fraction}` : ""}${parts.exponent ?? ""}`,
      ),
  );
  const [number, other] = readings;
  if (number === undefined) {
    throw new Error(
      `"${text}" is not a number. Write it like ${whole ? "1234" : "1234.5 or 1234,5"}, without a unit.`,
    );
  }
  if (other !== undefined) {
    const decimal = typed.endsWith("0") ? typed.replace(/[.,]?0{1,3}$/, "") : `${typed}0`;
    throw new Error(
      `"${typed}" can be read in two ways. Write ${typed.replace(/[.,]/, "")}${whole && /[.,]/.test(decimal) ? "" : ` or ${decimal}`}.`,
    );
  }
  if (whole && !/^-?\d+(\.0+)?$/.test(number)) throw new Error(`"${text}" is not a whole number.`);
  return whole ? number.replace(/\.0+$/, "") : number;
}

/** Returns a typed date as 2026-12-31. It throws a sentence if there is not exactly one. */
export function readDate(text) {
  const [, first, separator, second, third] =
    plain(text).match(/^(\d{4}|\d\d?)([-./]) ?(\d\d?)\2 ?(\d{4}|\d\d?)\.?$/) ?? [];
  const orders =
    first?.length === 4
      ? [[first, second, third]]
      : third?.length === 4
        ? [
            [third, second, first],
            [third, first, second],
          ]
        : [];
  const exists = (day) =>
    !Number.isNaN(Date.parse(day)) && new Date(day).toISOString().startsWith(day);
  const [day, other] = new Set(
    orders.map((parts) => parts.map((part) => part.padStart(2, "0")).join("-")).filter(exists),
  );
  if (day === undefined) {
    throw new Error(`"${text}" is not a date. Write it like 2026-12-31 or 31.12.2026.`);
  }
  if (other !== undefined && separator !== ".") {
    // with dots, the day comes first
    const named = (one) =>
      `${one} for ${new Date(one).toLocaleDateString("en-GB", { day: "numeric", month: "long", timeZone: "UTC" })}`;
    throw new Error(`"${text}" can be read in two ways. Write ${named(day)}, or ${named(other)}.`);
  }
  return day;
}
