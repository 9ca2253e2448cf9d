// Form fields for JSON Schema values, used by workflow forms and questions. The inputs are
// uncontrolled.

import { ExactNumber } from "./api.js";
import { parseNumber } from "./locale-input.js";
import { html } from "./view.js";

/** Resolves a schema's local $ref. */
export function resolveRef(schema, root) {
  const [, group, name] =
    (typeof schema?.$ref === "string" && schema.$ref.match(/^#\/(\$defs|definitions)\/(\w+)$/)) ||
    [];
  return group ? { ...root[group]?.[name], ...schema } : schema;
}

const LIST_EXAMPLES = { string: '["a", "b"]', integer: "[1, 2]", number: "[1, 2.5]" };
const TYPES = { date: "date", time: "time", "date-time": "datetime-local" };

/**
 * Describes the field for a schema. kind is choice, switch, number, text or json. Without a schema,
 * any value is accepted.
 */
export function fieldForSchema(schema, root = schema) {
  const s = resolveRef(schema, root);
  const nonNull = s?.anyOf?.filter((option) => option.type !== "null");
  if (nonNull?.length === 1 && nonNull.length < s.anyOf.length) {
    return { ...fieldForSchema(nonNull[0], root), nullable: true };
  }
  if (Array.isArray(s?.enum)) {
    return { kind: "choice", choices: s.enum.map((v) => JSON.stringify(v)) };
  }
  switch (s?.type) {
    case "boolean":
      return { kind: "switch" };
    case "integer":
    case "number":
      return { kind: "number", integer: s.type === "integer" };
    case "string":
      return { kind: "text", type: TYPES[s.format] ?? "text" };
  }
  return {
    kind: "json",
    freeForm: Object.keys(s || {}).every((key) => key === "limits" || key === "model"),
    type: s?.type,
    items: s?.items?.type,
    decimal: s?.title === "a decimal number",
  };
}

/** Serializes a value as JSON, preserving exact numbers. */
export const toJSON = (value) =>
  JSON.stringify(value, (_, v) =>
    v instanceof ExactNumber ? (JSON.rawJSON?.(v.text) ?? Number(v.text)) : v,
  );

/** Returns the text that a field displays for a value. */
export function toInputValue(field, value) {
  if (value === undefined || (value === null && field.kind !== "json")) return "";
  if (field.kind === "text" && typeof value === "string") {
    return field.type === "datetime-local" ? toLocalDateTime(value) : value;
  }
  return toJSON(value);
}

/** Converts a timestamp to the format of a datetime-local input: local time without a zone. */
function toLocalDateTime(text) {
  const date = new Date(text);
  if (!/T.*(Z|[+-]\d\d:?\d\d)$/i.test(text) || Number.isNaN(date.getTime())) return text;
  return new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, -1);
}

/**
 * Converts a field's text to JSON, and throws a user-facing error if it is invalid. initial is the
 * field's initial text.
 */
export function encode(field, text, initial) {
  if (field.kind === "text") {
    return JSON.stringify(
      field.type === "datetime-local" && text
        ? new Date(text).toISOString().replace(".000Z", "Z")
        : text,
    );
  }
  const trimmed = text.trim();
  if (field.nullable && trimmed === "null") return trimmed;
  switch (field.kind) {
    case "choice":
    case "switch":
      if (trimmed === "") throw new Error("Select an option.");
      return trimmed;
    // An unedited initial value, such as 1.125, is not ambiguous.
    case "number":
      return text === initial && /^-?[1-9]\d*\.\d+$/.test(text) && !field.integer
        ? text
        : parseNumber(text, field.integer);
  }
  if (field.decimal && !/^("|null$)/.test(trimmed)) {
    return encode({ kind: "number" }, text, initial);
  }
  try {
    const value = JSON.parse(trimmed);
    const type = Array.isArray(value) ? "array" : typeof value;
    if (["array", "object"].includes(field.type) && type !== field.type) {
      throw new TypeError(
        `This must be ${field.type === "array" ? 'a list: ["a", 1]' : 'an object: {"a": 1}'}`,
      );
    }
    return trimmed;
  } catch (error) {
    if (error instanceof TypeError) throw error;
    if (field.freeForm) return JSON.stringify(text);
    throw new Error('This is not valid JSON. Strings and keys need double quotes: {"a": ["b", 1]}');
  }
}

/**
 * A form field. initial is its initial text, and fallback is the value used if it is left blank.
 * Read its value from the element with the given id.
 */
export function Field({ id, field, initial, fallback, describedBy }) {
  const common = { id, name: id, "aria-describedby": describedBy };
  switch (field.kind) {
    case "choice":
    case "switch": {
      const choices = field.choices ?? ["true", "false"];
      const label = (text) =>
        field.kind === "switch"
          ? { true: "yes", false: "no" }[text]
          : text.startsWith('"')
            ? JSON.parse(text)
            : text;
      return html`
        <select ...${common}>
          ${
            (!initial || fallback !== undefined) &&
            html`
              <option value="" selected=${!initial}>
                ${fallback === undefined ? "choose" : (label(fallback) ?? fallback)}
              </option>
            `
          }
          ${choices
            .filter((t) => t !== fallback)
            .map(
              (t) => html`
                <option key=${t} value=${t} selected=${t === initial}>${label(t)}</option>
              `,
            )}
        </select>
      `;
    }
    case "json":
      return html`
        <textarea
          ...${common}
          rows=${initial.includes("\n") ? 6 : 1}
          spellcheck="false"
          autocomplete="off"
          placeholder=${
            fallback ??
            (field.freeForm
              ? "text or JSON"
              : field.type === "array"
                ? (LIST_EXAMPLES[field.items] ?? "[…]")
                : '{"a": 1}')
          }
          defaultValue=${initial}
        ></textarea>
      `;
  }
  const text = fallback?.startsWith('"') ? JSON.parse(fallback) : fallback;
  // An <input> would strip the line breaks.
  if (/[\r\n]/.test(initial)) {
    return html`
      <textarea
        ...${common}
        rows="6"
        spellcheck="false"
        autocomplete="off"
        placeholder=${text}
        defaultValue=${initial}
      ></textarea>
    `;
  }
  return html`
    <input
      ...${common}
      type=${field.type ?? "text"}
      inputmode=${field.kind === "number" ? "decimal" : null}
      step=${["time", "datetime-local"].includes(field.type) ? "1" : null}
      spellcheck="false"
      autocomplete="off"
      placeholder=${text}
      defaultValue=${initial}
    />
  `;
}
