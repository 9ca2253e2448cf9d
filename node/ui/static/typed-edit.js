// Applies an edit of a value's plain JSON to the recorded value, so that its Python types survive.

import { ExactNumber } from "./api.js";
import { plainJSON, toJSON } from "./plain-json.js";

const TIME = String.raw`([01]\d|2[0-3]):[0-5]\d(:[0-5]\d(\.\d{3}|\.\d{6})?)?([-+]\d\d:\d\d)?`;

/** @param {string} text */
const isDate = (text) =>
  /^\d{4}-\d\d-\d\d$/.test(text) && new Date(text).toJSON()?.startsWith(text) === true;

/** The types that JSON shows as strings, each with an example and a test for valid text. */
const SCALARS = {
  date: ["2026-12-31", isDate],
  time: ["10:00:00", (text) => new RegExp(`^${TIME}$`).test(text)],
  datetime: [
    "2026-12-31T10:00:00",
    (text) => isDate(text.slice(0, 10)) && new RegExp(`^[T ]${TIME}$`).test(text.slice(10)),
  ],
  decimal: ["1.50", (text) => /^-?\d+(\.\d+)?([eE][-+]?\d+)?$/.test(text)],
  uuid: [
    "123e4567-e89b-12d3-a456-426614174000",
    (text) => /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i.test(text),
  ],
};

/** @param {any} value */
const isNumber = (value) => typeof value === "number" || value instanceof ExactNumber;

/** @param {any} data encoded data */
const plainText = (data) => toJSON(plainJSON({ data }));

/**
 * Encodes edited JSON data with the types of the original. Throws a user-facing error if a changed
 * part is not valid for its type.
 * @param {any} edited plain JSON data
 * @param {any} original encoded data, or undefined for a new part
 * @returns {any}
 */
export function withTypes(edited, original) {
  if (original !== undefined && toJSON(edited) === plainText(original)) return original;
  if (Array.isArray(edited)) return listWithTypes(edited, original);
  if (edited?.constructor === Object) return dictWithTypes(edited, original);
  const type = original?.type;
  if (type === "duration" && isNumber(edited)) return { type, value: edited };
  const text = type === "decimal" && isNumber(edited) ? toJSON(edited) : edited;
  if (!Object.hasOwn(SCALARS, type) || typeof text !== "string") return edited;
  const [example, isValid] = SCALARS[type];
  if (!isValid(text)) throw new Error(`"${text}" is not a ${type} like ${example}`);
  return { type, value: text };
}

/**
 * @param {Record<string, any>} edited
 * @param {any} original
 */
function dictWithTypes(edited, original) {
  const items = original?.type === "dict" ? original.items : [];
  const before = new Map();
  for (let i = 0; i < items.length; i += 2) before.set(items[i], items[i + 1]);
  // JavaScript would move keys that look like numbers to the front.
  const keys = [...new Set([...before.keys(), ...Object.keys(edited)])];
  return {
    type: "dict",
    items: keys
      .filter((key) => Object.hasOwn(edited, key))
      .flatMap((key) => [key, withTypes(edited[key], before.get(key))]),
  };
}

/**
 * An unchanged item keeps its types wherever it has moved. Another takes those of the item that it
 * replaces, or those that all items share.
 * @param {any[]} edited
 * @param {any} original
 */
function listWithTypes(edited, original) {
  const isWrapped = original?.type === "tuple" || original?.type === "set";
  const before = [isWrapped ? original.items : original].find(Array.isArray) ?? [];
  const texts = before.map(plainText);
  const isUniform = before.every((item) => item?.type === before[0]?.type);
  const model = (item, i) => {
    const text = toJSON(item);
    const unchanged = texts[i] === text ? i : texts.indexOf(text);
    if (unchanged >= 0) return before[unchanged];
    if (edited.length === before.length) return before[i];
    return isUniform ? (before[i] ?? before.at(-1)) : undefined;
  };
  const items = edited.map((item, i) => withTypes(item, model(item, i)));
  const isMutable = (item) => Array.isArray(item) || item?.type === "dict";
  if (original?.type === "set" && items.some(isMutable)) {
    throw new Error("A set cannot contain a list or a dict");
  }
  return isWrapped ? { ...original, items } : items;
}
