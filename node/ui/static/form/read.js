// Reads and validates what a user has entered into a form's fields.

import { toJSON } from "../plain-json.js";
import { checkLimits } from "./hints.js";
import { memberEntries } from "./schema.js";
import { encode, toText } from "./text.js";
import { hasFiles, readFiles } from "./uploads.js";

/** @typedef {import("./schema.js").FormEntry} FormEntry */

/**
 * @typedef {object} Reading
 * @property {Record<string, string>} errors messages by the ID of their input, in the form's order
 * @property {(path: string) => string} [apiPath]
 */

/** @param {string} id */
const input = (id) => /** @type {HTMLInputElement} */ (document.getElementById(id));

/**
 * Returns the entries' values as JSON by name, without the omitted and the invalid ones, and the
 * errors by the ID of their input.
 * @param {FormEntry[]} entries
 * @param {(path: string) => string} [apiPath] adds credentials to a path
 */
export async function readEntries(entries, apiPath) {
  /** @type {Reading} */
  const reading = { errors: {}, apiPath };
  const values = await readAll(entries, reading);
  return { values, errors: reading.errors };
}

/**
 * Joins JSON values into a JSON object, which keeps the digits of numbers.
 * @param {Record<string, string>} values
 */
export function joinObject(values) {
  const members = Object.entries(values).map(([name, json]) => `${JSON.stringify(name)}:${json}`);
  return `{${members.join(",")}}`;
}

/**
 * @param {FormEntry[]} entries
 * @param {Reading} reading
 */
async function readAll(entries, reading) {
  /** @type {[string, string][]} */
  const values = [];
  for (const entry of entries) {
    try {
      const json = await readEntry(entry, reading);
      if (json !== undefined) values.push([entry.name, json]);
    } catch (error) {
      reading.errors[entry.id] = error.message;
    }
  }
  return Object.fromEntries(values);
}

/**
 * Returns an entry's value as JSON, or undefined to omit it.
 * @param {FormEntry} entry
 * @param {Reading} reading
 * @returns {Promise<string | undefined>}
 */
async function readEntry(entry, reading) {
  const { id, field, value } = entry;
  // An input cannot show every value exactly.
  if (value !== undefined && !isEdited(entry)) {
    // A choice is always sent, so that the run displays it.
    const isChoice = field.choices?.includes(toJSON(value)) && field.schema.type !== "boolean";
    return entry.isDefault && !isChoice ? undefined : toJSON(value);
  }
  if (field.kind === "object") {
    const mayBeBlank = entry.optional || field.nullable;
    if (mayBeBlank && isBlank(entry)) return readBlank(entry);
    return joinObject(await readAll(memberEntries(entry), reading));
  }
  if (isBlank(entry)) return readBlank(entry);
  if (field.kind === "files") {
    const files = readFiles(input(id));
    if (field.multiple) checkLimits(field, files.length);
    return JSON.stringify(field.multiple ? files : files[0]);
  }
  if (input(id).validity.badInput) throw new Error("This value is incomplete.");
  const options = { initial: toText(field, value), apiPath: reading.apiPath };
  return encode(field, input(id).value, options);
}

/**
 * Returns the JSON for a blank entry, or undefined to omit it.
 * @param {FormEntry} entry
 */
function readBlank({ field, optional, value, isDefault }) {
  const wasCleared = value !== undefined;
  if (field.nullable && (wasCleared || !optional)) return "null";
  if (optional && wasCleared && (field.kind === "lines" || field.multiple)) return "[]";
  if (optional && wasCleared && field.type === "text") return '""';
  // Omitting it would restore the default that the user has removed.
  if (optional && !(wasCleared && isDefault)) return undefined;
  throw new Error(
    { files: "Choose a file.", choice: "Choose one." }[field.kind] ?? "Fill this in.",
  );
}

/**
 * @param {FormEntry} entry
 * @returns {boolean}
 */
function isEdited(entry) {
  if (entry.field.kind === "object") return memberEntries(entry).some(isEdited);
  const { value, dataset, validity } = input(entry.id);
  if (entry.field.kind === "files") return dataset.edited === "true";
  return value !== dataset.initial || validity.badInput;
}

/**
 * Reports whether an entry has no input. An object's own defaults do not count as input.
 * @param {FormEntry} entry
 * @returns {boolean}
 */
function isBlank(entry) {
  if (entry.field.kind === "object") {
    const isUntouched = entry.value === undefined && !isEdited(entry);
    return isUntouched || memberEntries(entry).every(isBlank);
  }
  const element = input(entry.id);
  if (entry.field.kind === "files") return !hasFiles(element);
  return element.value.trim() === "" && !element.validity.badInput;
}
