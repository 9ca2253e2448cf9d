// Converts between values and the text of fields. Text with a type follows locale-input.js, and the
// node interprets text without one.

import { post } from "../api.js";
import { toJSON } from "../plain-json.js";
import { JSON_EXAMPLES, checkLimits, choiceLabel } from "./hints.js";
import { parseDate, parseNumber } from "./locale-input.js";

/** @typedef {import("./schema.js").Field} Field */

const HAS_OFFSET = /T.*(Z|[+-]\d\d:?\d\d)$/i;

/**
 * Returns the text that a field displays for a value.
 * @param {Field} field
 * @param {any} value
 * @returns {string}
 */
export function toText(field, value) {
  if (value === undefined || value === null) return "";
  if (field.kind === "choice") return toChoice(field, toJSON(value));
  if (field.item && Array.isArray(value)) return toLines(field.item, value);
  if (typeof value !== "string") return toJSON(value);
  if (field.kind === "json") return isPlainText(value) ? value : toJSON(value);
  const isInstant = field.type === "datetime-local" && !field.naive && HAS_OFFSET.test(value);
  return isInstant ? toLocalDateTime(value) : value;
}

/**
 * Reports whether a string cannot be mistaken for another value, so that it needs no quotes.
 * @param {string} text
 */
const isPlainText = (text) => /^\p{L}.*\S$/u.test(text) && !CONSTANT.test(text);

const CONSTANT = /^"?(true|false|null|none)"?$/i;

/**
 * Returns the choice for a value. The schema of an enum lists its values, and then its names.
 * @param {Field} field
 * @param {string} json
 */
function toChoice({ choices = [], schema }, json) {
  if (choices.includes(json) || schema.enum?.length !== 2 * choices.length) return json;
  return choices[schema.enum.map(toJSON).indexOf(json) % choices.length] ?? json;
}

/**
 * Returns a list with one item per line, or as JSON if lines cannot hold it.
 * @param {Field} item
 * @param {any[]} list
 */
function toLines(item, list) {
  const lines = list.map((value) => {
    const text = toText(item, value);
    return item.kind === "choice" ? choiceLabel(item, text) : text;
  });
  const fits = lines.every((line) => /^[^\s[](.*\S)?$/.test(line));
  return fits ? lines.join("\n") : toJSON(list);
}

/**
 * Converts a timestamp to the format of a datetime-local input: local time without a zone.
 * @param {string} text
 */
function toLocalDateTime(text) {
  const date = new Date(text);
  if (Number.isNaN(date.getTime())) return text;
  return new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, -1);
}

/** @param {string} text */
function tryParse(text) {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/**
 * Converts a field's text to JSON, and throws a user-facing error if it is invalid.
 * @param {Field} field
 * @param {string} text
 * @param {{ initial?: string, apiPath?: (path: string) => string }} [options] initial is the field's
 *   initial text, and apiPath adds credentials to a path
 * @returns {Promise<string>}
 */
export async function encode(field, text, { initial = "", apiPath = String } = {}) {
  const trimmed = text.trim();
  if (field.nullable && (trimmed === "None" || trimmed === "null")) return "null";
  if (field.inferred && CONSTANT.test(trimmed)) return encodeUntyped(trimmed, apiPath);
  switch (field.kind) {
    case "choice":
      return text;
    case "text":
      return encodeString(field, text);
    case "number":
      if (field.schema.takesQuoted && typeof tryParse(trimmed) === "string") return trimmed;
      return encodeNumber(field, trimmed, false);
    case "lines":
      return encodeLines(field, trimmed, initial.split("\n"));
  }
  const json = await encodeUntyped(trimmed, apiPath);
  const example = JSON_EXAMPLES[field.schema.type];
  if (example && json[0] !== example[0]) throw new Error(`Enter JSON, such as ${example}.`);
  return json;
}

/**
 * Converts text without a type to JSON, by the rules of the CLI.
 * @param {string} text
 * @param {(path: string) => string} [apiPath]
 * @returns {Promise<string>}
 */
export async function encodeUntyped(text, apiPath = String) {
  if (tryParse(text) !== undefined) return text;
  try {
    return (await post(apiPath("/api/parse_value"), { text })).json;
  } catch (error) {
    const reason = error.details?.text ? "This is not valid JSON" : "This could not be checked";
    throw new Error(`${reason}: ${error.message}.`, { cause: error });
  }
}

/**
 * @param {Field} field
 * @param {string} text
 */
function encodeString(field, text) {
  checkLimits(field, [...text].length);
  // A picker turns the year 27 into 0027.
  const year = field.type?.startsWith("date") && text.match(/^(0\d{3}|\d{5,})-/)?.[1];
  if (year) throw new Error(`The year ${year} is not valid. Write it in full, such as 2027.`);
  if (field.type !== "datetime-local" || field.naive) return JSON.stringify(text);
  return JSON.stringify(new Date(text).toISOString().replace(".000Z", "Z"));
}

/**
 * @param {Field} field
 * @param {string} text
 * @param {boolean} isInitial an initial value, such as 1.125, is not ambiguous
 */
function encodeNumber(field, text, isInitial) {
  const isExact = isInitial && typeof tryParse(text) === "number";
  const json = isExact ? text : parseNumber(text, field.schema.type === "integer");
  checkLimits(field, Number(json));
  return field.quoted ? JSON.stringify(json) : json;
}

/**
 * Encodes a list with one item per line, or a JSON list.
 * @param {Field} field
 * @param {string} text
 * @param {string[]} initialLines
 */
function encodeLines(field, text, initialLines) {
  const list = tryParse(text);
  if (Array.isArray(list)) {
    checkLimits(field, list.length);
    return text;
  }
  if (/^\[\s*["'].*\]$/s.test(text)) {
    throw new Error("Write one item per line, without brackets or quotes.");
  }
  const lines = text
    .split("\n")
    .map((line) => line.trim())
    .filter(Boolean);
  checkLimits(field, lines.length);
  const item = /** @type {Field} */ (field.item);
  return `[${lines.map((line) => encodeLine(item, line, initialLines.includes(line))).join(",")}]`;
}

/**
 * @param {Field} item
 * @param {string} line
 * @param {boolean} isInitial
 */
function encodeLine(item, line, isInitial) {
  if (item.kind === "number") return encodeNumber(item, line, isInitial);
  if (item.type === "date") return encodeString(item, parseDate(line));
  if (!item.choices) return encodeString(item, line);
  const choice =
    item.choices.find((json) => choiceLabel(item, json) === line) ??
    item.choices.find((json) => json === line || json === JSON.stringify(line));
  if (choice === undefined) throw new Error(`"${line}" is not one of the allowed values.`);
  return choice;
}
