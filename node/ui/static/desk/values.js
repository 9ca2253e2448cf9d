// Formats values for non-programmers, without Python syntax.

import { ExactNumber } from "../api.js";

/** Returns the key-value pairs of a dict, or null for other values. */
export const toPairs = (data) =>
  data?.type === "dict"
    ? Array.from({ length: data.items.length / 2 }, (_, i) => data.items.slice(2 * i, 2 * i + 2))
    : null;
/** Returns the items of a list, tuple or set, or null for other values. */
export const toItems = (data) =>
  Array.isArray(data) ? data : ["tuple", "set"].includes(data?.type) ? data.items : null;

/** Rounds to the 15 digits that spreadsheets show, so that 0.1 + 0.2 is 0.3. */
const roundFloat = (number) => (Math.abs(number) < 1e13 ? Number(number.toPrecision(15)) : number);

/** Formats a value on one line. */
export function toText(data, references) {
  if (data === null || data === undefined) return "";
  if (typeof data === "boolean") return data ? "yes" : "no";
  if (data instanceof ExactNumber) {
    return /^-?\d\.\d{15,16}e-\d+$/.test(data.text) ? toText(Number(data.text)) : data.text;
  }
  if (typeof data === "number") return String(roundFloat(data));
  if (typeof data !== "object") return String(data);
  if (toItems(data)) {
    return toItems(data)
      .map((item) => toText(item, references))
      .join(", ");
  }
  const pairs = toPairs(data);
  if (pairs) {
    return pairs.map((pair) => pair.map((part) => toText(part, references)).join(": ")).join("; ");
  }
  if (data.type === "duration") return `${toText(data.value)} seconds`;
  if (data.type === "datetime") return data.value.replace("T", " ");
  if (typeof data.value === "string") return data.value;
  if (references[data.index]?.expired) return data.text ?? "(expired)";
  return (
    data.text ??
    references[data.index]?.text ??
    (references[data.index]?.files.map((file) => file.path).join(", ") ||
      "(this cannot be shown here)")
  );
}

/**
 * Reports whether a spreadsheet would evaluate a string. A signed number stays as it is, and so does
 * a phone number, whose spaces make it invalid as a formula.
 * @param {string} text
 */
function isFormula(text) {
  const isNumber = /^[-+](\d[\d.,]*|Infinity)?$/.test(text);
  const isPhoneNumber = /^\+[\d ()./-]+$/.test(text) && /\d\)? \(?\d/.test(text);
  return /^[-+=@\t\r]/.test(text) && !isNumber && !isPhoneNumber;
}

/** Formats rows as CSV. Strings that spreadsheets would treat as formulas are escaped. */
export function toCSV(rows, references, separator) {
  const cell = (value) => {
    let text = toText(value, references);
    if (typeof value === "number" || value instanceof ExactNumber || value?.type === "decimal") {
      return separator === ";" ? text.replace(".", ",") : text;
    }
    if (isFormula(text)) text = `'${text}`;
    return /[",;\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
  };
  return `\ufeff${rows.map((row) => `${row.map(cell).join(separator)}\r\n`).join("")}`;
}
