// Turns names, schemas and errors into text for non-programmers.

import { encode, fieldForSchema } from "../fields.js";
import { parseDate } from "../locale-input.js";

/** Converts monthly_report to "Monthly report". */
export function title(name) {
  const words = name.replace(/[_-]+/g, " ").trim();
  return words.charAt(0).toUpperCase() + words.slice(1);
}

/** Returns the URL segment for a workflow name. */
export const slug = (name) => name.replaceAll("_", "-");

const FILE_TITLE = "a file";

/** Returns the schema without its null alternative. */
function withoutNull(schema) {
  const { anyOf, ...outer } = schema ?? {};
  const nonNull = anyOf?.filter((option) => option.type !== "null");
  return nonNull?.length === 1
    ? { ...nonNull[0], ...outer, nullable: anyOf.length > 1 }
    : (schema ?? {});
}

/**
 * Describes the field for a parameter. kind is files, lines (a list with one item per line),
 * decimal, or a kind from fieldForSchema.
 */
export function toField(schema) {
  const s = withoutNull(schema);
  const item = s.type === "array" && s.items ? withoutNull(s.items) : null;
  const common = { schema: s, nullable: s.nullable };
  if (s.title === FILE_TITLE || item?.title === FILE_TITLE) {
    return {
      ...common,
      kind: "files",
      multiple: item !== null,
      extensions: (item ?? s).endings ?? [],
    };
  }
  if (s.title === "a decimal number") return { ...common, kind: "decimal" };
  if (s.title?.startsWith("a date and time")) {
    return { ...common, kind: "text", type: "datetime-local", verbatim: true };
  }
  const itemField = item && toField(item);
  if (["text", "number", "decimal", "choice"].includes(itemField?.kind)) {
    return { ...common, kind: "lines", itemField };
  }
  return { ...fieldForSchema(s.choices ? { enum: s.choices } : s), ...common };
}

const number = (value) => value?.text ?? value;

/** Returns the hint that describes what a field accepts. */
export function fieldHints({ kind, integer, extensions, itemField, schema: s }) {
  const [min, max] = [
    number(s.minimum ?? s.minLength ?? s.minItems),
    number(s.maximum ?? s.maxLength ?? s.maxItems),
  ];
  const range =
    min !== undefined && max !== undefined
      ? [`from ${min} to ${max}`]
      : [min !== undefined && `at least ${min}`, max !== undefined && `at most ${max}`];
  const limits = [
    ...range,
    s.exclusiveMinimum !== undefined && `more than ${number(s.exclusiveMinimum)}`,
    s.exclusiveMaximum !== undefined && `less than ${number(s.exclusiveMaximum)}`,
  ]
    .filter(Boolean)
    .join(" and ");
  const limitHint = (unit) =>
    limits && `${limits.charAt(0).toUpperCase()}${limits.slice(1)} ${unit}.`;
  const hints =
    {
      number: [
        `${s.title ? title(s.title) : integer ? "A whole number" : "A number"}${limits && `, ${limits}`}.`,
      ],
      decimal: [`A number${limits && `, ${limits}`}.`],
      text: [limitHint("characters")],
      files: [extensions?.length > 0 && `Accepts ${extensions.join(", ")}.`, limitHint("files")],
      lines: [
        "One per line.",
        itemField?.choices &&
          `Allowed values: ${itemField.choices.map((text) => JSON.parse(text)).join(", ")}.`,
        itemField?.type === "date" && "Write dates like 2026-12-31 or 31.12.2026.",
        limitHint("lines"),
      ],
      json: [
        s.type &&
          `Enter JSON, such as ${s.type === "array" ? '["a", 1]' : JSON.stringify(Object.fromEntries(Object.keys(s.properties ?? { name: 1 }).map((key) => [key, "…"])))}.`,
      ],
    }[kind] ?? [];
  return [...hints, s.examples?.length > 0 && `For example: ${s.examples.join(", ")}.`]
    .filter(Boolean)
    .join(" ");
}

/**
 * Converts a field's text to JSON, and throws a user-facing error if it is invalid. initial is the
 * field's initial text.
 */
export function encodeInput(field, text, initial = "") {
  if (field.kind === "lines") {
    return `[${text
      .split("\n")
      .map((line) => line.trim())
      .filter(Boolean)
      .map((line) => encodeLine(field.itemField, line, initial.split("\n")))
      .join(",")}]`;
  }
  if (field.verbatim) return JSON.stringify(text);
  return encode(
    ["number", "decimal"].includes(field.kind)
      ? { ...field, kind: "number", nullable: false }
      : field,
    text,
    initial,
  );
}

function encodeLine(field, line, defaults) {
  if (field.kind === "choice") {
    return field.choices.find((text) => String(JSON.parse(text)) === line) ?? JSON.stringify(line);
  }
  return field.type === "date"
    ? JSON.stringify(parseDate(line))
    : encodeInput(field, line, defaults.includes(line) ? line : "");
}

/**
 * Rewords an API error for the desk.
 * @param {Record<string, any>} error
 */
export function friendlyError({ status, code, message, hint, outcome, requestId }) {
  if (outcome === "unknown") {
    const advice = requestId
      ? "Try again within ten minutes, without changing or reloading this page: it will not run twice."
      : "Check whether it did before you try again.";
    return `There was no confirmation, but this may have worked. ${advice}`;
  }
  if (status === 0 || status === 502 || status === 504) {
    return "There is no connection right now. Try again in a moment.";
  }
  if (code === "disk_full" || status === 507) {
    return "There is not enough storage space. Contact the person who sent you the link.";
  }
  if (status >= 500 || code === "upgrade_needed") {
    return (
      "This is not available right now. " +
      "Try again in a moment, or contact the person who sent you the link."
    );
  }
  const toSentence = (text) => `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;
  const argument = message.match(/^the argument \w+(\S*) of \S+ (.*)$/s);
  if (argument) {
    return toSentence(
      `${argument[1] ? "part of this" : "this"} ${argument[2].replace(" or null", "")}`,
    );
  }
  const advice = !hint?.startsWith("the signature is ") && hint;
  return [message, advice].filter(Boolean).map(toSentence).join(" ");
}

/** The label of each run status. */
export const STATUS_LABELS = {
  queued: "Waiting for its turn",
  running: "Working on it",
  waiting: "Waiting for someone to answer a question",
  completed: "Done",
  failed: "It did not work",
  cancelled: "Stopped",
  gone: "No longer available",
  unavailable: "Cannot be shown right now",
};

export const isFinished = (status) => !["queued", "running", "waiting"].includes(status);

export const formatTime = (ms) =>
  new Date(Number(ms)).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "short" });
