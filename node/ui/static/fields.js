// Fields for values of a JSON Schema: the form of a workflow, and the answer to a question. They keep what is typed themselves.

import { Exact } from "./api.js";
import { readNumber } from "./locale-input.js";
import { html } from "./view.js";

/** What a schema refers to within itself. */
export function resolve(schema, root) {
  const [, group, name] =
    (typeof schema?.$ref === "string" && schema.$ref.match(/^#\/(\$defs|definitions)\/(\w+)$/)) ||
    [];
  return group ? { ...root[group]?.[name], ...schema } : schema;
}

const TYPES = { date: "date", time: "time", "date-time": "datetime-local" };

/** How a value is typed: { kind: choice, switch, number, text or json }. Without a schema, everything fits. */
export function kindOf(schema, root = schema) {
  const s = resolve(schema, root);
  const some = s?.anyOf?.filter((one) => one.type !== "null");
  if (some?.length === 1 && some.length < s.anyOf.length) {
    return { ...kindOf(some[0], root), nullable: true };
  }
  if (Array.isArray(s?.enum)) {
    return { kind: "choice", texts: s.enum.map((v) => JSON.stringify(v)) };
  }
  switch (s?.type) {
    case "boolean":
      return { kind: "switch" };
    case "integer":
    case "number":
      return { kind: "number", whole: s.type === "integer" };
    case "string":
      return { kind: "text", type: TYPES[s.format] ?? "text" };
  }
  return {
    kind: "json",
    free: !s || Object.keys(s).length === 0,
    type: s?.type,
    decimal: s?.title === "a decimal number",
  };
}

/** The value as JSON text, as it was written. */
const write = (value) =>
  JSON.stringify(value, (_, v) =>
    v instanceof Exact ? (JSON.rawJSON?.(v.text) ?? Number(v.text)) : v,
  );

/** What a field shows for a value of a document. */
export function typed(field, value) {
  if (value === undefined || (value === null && field.kind !== "json")) return "";
  if (field.kind === "text" && typeof value === "string") {
    return field.type === "datetime-local" ? local(value) : value;
  }
  return write(value);
}

/** A point in time as a browser's field takes it: in local time, without a zone. */
function local(text) {
  const at = new Date(text);
  if (!/T.*(Z|[+-]\d\d:?\d\d)$/i.test(text) || Number.isNaN(at.getTime())) return text;
  return new Date(at - at.getTimezoneOffset() * 60_000).toISOString().slice(0, -1);
}

/** The JSON text of what was typed. It throws a sentence if that is not what the field takes. start is what the field began with. */
export function encode(field, text, start) {
  if (field.kind === "text") {
    return JSON.stringify(
      field.type === "datetime-local" && text
        ? new Date(text).toISOString().replace(".000Z", "Z")
        : text,
    );
  }
  const plain = text.trim();
  if (field.nullable && plain === "null") return plain;
  switch (field.kind) {
    case "choice":
    case "switch":
      if (plain === "") throw new Error("Nothing is chosen yet.");
      return plain;
    case "number":
      return text === start && /^-?[1-9]\d*\.\d+$/.test(text) && !field.whole
        ? text
        : readNumber(text, field.whole); // a stored 1.125 is not ambiguous
  }
  if (field.decimal && !/^("|null$)/.test(plain)) return encode({ kind: "number" }, text, start);
  try {
    const value = JSON.parse(plain);
    const type = Array.isArray(value) ? "array" : typeof value;
    if (["array", "object"].includes(field.type) && type !== field.type) {
      throw new TypeError(
        `This has to be ${field.type === "array" ? 'a list: ["a", 1]' : 'an object: {"a": 1}'}`,
      );
    }
    return plain;
  } catch (error) {
    if (error instanceof TypeError) throw error;
    if (field.free) return JSON.stringify(text);
    throw new Error('This is not JSON. Texts and keys need double quotes: {"a": ["b", 1]}');
  }
}

/** One field. start is the text that it begins with, empty what an empty field means. Its value is that of the element with the id. */
export function Field({ id, field, start, empty, describedby }) {
  const common = { id, name: id, "aria-describedby": describedby };
  switch (field.kind) {
    case "choice":
    case "switch": {
      const texts = field.texts ?? ["true", "false"];
      const word = (text) =>
        field.kind === "switch"
          ? { true: "yes", false: "no" }[text]
          : text.startsWith('"')
            ? JSON.parse(text)
            : text;
      return html`
        <select ...${common}>
          ${
            (!start || empty !== undefined) &&
            html`
              <option value="" selected=${!start}>
                ${empty === undefined ? "choose" : (word(empty) ?? empty)}
              </option>
            `
          }
          ${texts
            .filter((t) => t !== empty)
            .map(
              (t) => html`<option key=${t} value=${t} selected=${t === start}>${word(t)}</option>`,
            )}
        </select>
      `;
    }
    case "json":
      return html`
        <textarea
          ...${common}
          rows=${start.includes("\n") ? 6 : 1}
          spellcheck="false"
          autocomplete="off"
          placeholder=${
            empty ??
            (field.free ? "text or JSON" : field.type === "array" ? '["a", 1]' : '{"a": 1}')
          }
          defaultValue=${start}
        ></textarea>
      `;
  }
  const text = empty?.startsWith('"') ? JSON.parse(empty) : empty;
  if (/[\r\n]/.test(start)) {
    // an input would remove the line ends
    return html`
      <textarea
        ...${common}
        rows="6"
        spellcheck="false"
        autocomplete="off"
        placeholder=${text}
        defaultValue=${start}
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
      defaultValue=${start}
    />
  `;
}
