// Applies an edit of a value's plain JSON to the recorded value, so that its Python types survive.

import { ExactNumber, parse } from "./api.js";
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

/** @param {any} value */
const isInteger = (value) => isNumber(value) && /^-?\d+$/.test(toJSON(value));

/**
 * Returns the Python type of encoded data. A time zone counts as part of the type.
 * @param {any} data
 * @returns {string}
 */
function typeOf(data) {
  if (isNumber(data)) return isInteger(data) ? "int" : "float";
  if (Array.isArray(data)) return "list";
  if (data === null) return "None";
  return data.zone ? `${data.type} in ${data.zone}` : (data.type ?? typeof data);
}

/**
 * Returns the entries of an encoded dict.
 * @param {any} data
 * @returns {[any, any][]}
 */
function entriesOf(data) {
  const items = data?.type === "dict" ? data.items : [];
  return items.flatMap((key, i) => (i % 2 === 0 ? [[key, items[i + 1]]] : []));
}

/**
 * Returns the string that stands for a dict's key in JSON.
 * @param {any} key encoded data
 * @returns {string | undefined}
 */
function keyText(key) {
  const plain = plainJSON({ data: key });
  return typeof plain === "string" ? plain : toJSON(plain);
}

/**
 * Replaces the keys of all dicts with strings, unless two keys of a dict would become equal.
 * @param {any} data encoded data
 * @returns {any}
 */
function withTextKeys(data) {
  if (Array.isArray(data)) return data.map(withTextKeys);
  if (!data?.items) return data;
  if (data.type !== "dict") return { ...data, items: withTextKeys(data.items) };
  const entries = entriesOf(data).map(([key, value]) => [keyText(key), withTextKeys(value)]);
  const isDistinct = new Set(entries.map(([key]) => key)).size === entries.length;
  return isDistinct ? { ...data, items: entries.flat() } : data;
}

/**
 * Returns encoded data as the JSON that a user edits, or "" if it has no such form.
 * @param {any} data
 * @returns {string}
 */
export const plainText = (data) => toJSON(plainJSON({ data: withTextKeys(data) })) ?? "";

/**
 * Returns the types of all parts of encoded data, including the keys of dicts.
 * @param {any} data
 * @returns {string[]}
 */
function allTypes(data) {
  const parts = Array.isArray(data) ? data : (data?.items ?? []);
  return [typeOf(data), ...parts.flatMap(allTypes)];
}

const JSON_TYPES = ["string", "int", "float", "boolean", "None", "list", "dict"];

/**
 * Returns the Python types that an edit may have replaced with others, as by renaming a key.
 * @param {any} original encoded data
 * @param {any} edited encoded data
 * @returns {string[]}
 */
export function replacedTypes(original, edited) {
  const growth = new Map();
  for (const type of allTypes(original)) growth.set(type, (growth.get(type) ?? 0) - 1);
  for (const type of allTypes(edited)) growth.set(type, (growth.get(type) ?? 0) + 1);
  if (![...growth.values()].some((count) => count > 0)) return [];
  const fewer = [...growth.keys()].filter((type) => growth.get(type) < 0);
  const isLost = (type) => !JSON_TYPES.includes(type);
  const lostKeys = countTypedKeys(edited) < countTypedKeys(original) && growth.get("string") > 0;
  return [...fewer.filter(isLost), ...(lostKeys ? ["keys that are not strings"] : [])];
}

/**
 * @param {any} data encoded data
 * @returns {number}
 */
function countTypedKeys(data) {
  const own = entriesOf(data).filter(([key]) => typeof key !== "string").length;
  const parts = Array.isArray(data) ? data : (data?.items ?? []);
  return parts.reduce((sum, part) => sum + countTypedKeys(part), own);
}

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
  const wasFloat = isNumber(original) && !isInteger(original);
  if (wasFloat && isInteger(edited)) return new ExactNumber(`${toJSON(edited)}.0`);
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
  const entries = entriesOf(original);
  const before = new Map(entries.map((entry) => [keyText(entry[0]), entry]));
  const [keyModel, valueModel] = [0, 1].map((i) => sharedModel(entries.map((entry) => entry[i])));
  const encodeEntry = (text) => {
    const known = before.get(text);
    if (known) return [known[0], withTypes(edited[text], known[1])];
    // The values under string keys are often unrelated, like the fields of a record.
    const isRecord = keyModel === undefined || typeof keyModel === "string";
    if (isRecord) return [text, withTypes(edited[text], undefined)];
    return [keyWithType(text, keyModel), withTypes(edited[text], valueModel)];
  };
  // JavaScript would move keys that look like numbers to the front.
  const keys = [...new Set([...before.keys(), ...Object.keys(edited)])];
  const kept = keys.filter((key) => key !== undefined && Object.hasOwn(edited, key));
  return { type: "dict", items: kept.flatMap(encodeEntry) };
}

/**
 * Returns one of the items if all have the same type.
 * @param {any[]} items encoded data
 */
const sharedModel = (items) => (new Set(items.map(typeOf)).size === 1 ? items[0] : undefined);

/**
 * Encodes a new key with the type of another key.
 * @param {string} text
 * @param {any} model
 */
function keyWithType(text, model) {
  if (Object.hasOwn(SCALARS, model?.type)) return withTypes(text, model);
  try {
    const key = withTypes(parse(text), model);
    if (typeOf(key) === typeOf(model)) return key;
  } catch {
    // reported below
  }
  throw new Error(`The key "${text}" must be like the other keys, such as "${keyText(model)}"`);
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
