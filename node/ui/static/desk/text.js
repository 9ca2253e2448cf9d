// What a workflow says about itself, in the words of people who do not program.

import { encode, kindOf } from "../fields.js";
import { readDate } from "../locale-input.js";

/** monthly_report as "Monthly report". */
export function title(name) {
  const words = name.replace(/[_-]+/g, " ").trim();
  return words.charAt(0).toUpperCase() + words.slice(1);
}

/** The part of an address that names a workflow. */
export const slug = (name) => name.replaceAll("_", "-");

const HEADING = /^(args|arguments|parameters|params):?$/i;
const FOR_PROGRAMMERS = /^(returns?|yields?|raises):?$/i;

/** Takes a docstring apart: { text, fields }, with the help of each parameter by its name. It reads the styles of Google, numpy and Sphinx, and "name: help". */
export function helpOf(docstring, names) {
  const fields = new Map();
  const rest = [];
  const lines = (docstring ?? "").split("\n");
  const indent = (line) => line.search(/\S/);
  const underlined = (i) => /^\s*-{3,}\s*$/.test(lines[i + 1] ?? "");
  for (let i = 0; i < lines.length; i++) {
    const line = lines[i].trim();
    const [, name, gap, said] =
      line.match(/^(?::param +(?:[^:]* )?|[-*] +)?`?(\w+)`?(?: *\([^)]*\))?( *):(.*)$/) ?? [];
    const numpy = underlined(i);
    if (HEADING.test(line)) {
      if (numpy) i++;
    } else if (FOR_PROGRAMMERS.test(line) && numpy) {
      for (i++; i + 1 < lines.length && !underlined(i + 1);) i++;
    } else if (
      names.includes(name) ||
      FOR_PROGRAMMERS.test(line) ||
      /^:(type|rtype|returns?|raises)\b/.test(line)
    ) {
      const parts = [];
      for (const depth = indent(lines[i]); indent(lines[i + 1] ?? "") > depth;) {
        parts.push(lines[++i].trim());
      }
      if (names.includes(name)) {
        fields.set(name, [gap && parts.length > 0 ? "" : said, ...parts].join(" ").trim());
      } // numpy has the type there
    } else {
      rest.push(lines[i]);
    }
  }
  return { text: rest.join("\n").trim(), fields };
}

const FILE = "a file";

/** The schema without the alternative null. */
function besidesNull(schema) {
  const { anyOf, ...outer } = schema ?? {};
  const some = anyOf?.filter((one) => one.type !== "null");
  return some?.length === 1 ? { ...some[0], ...outer, nullable: anyOf.length > 1 } : (schema ?? {});
}

/** How a parameter is filled in. kind is files, lines (a list, an item in each line), decimal, or one of kindOf. */
export function fieldOf(schema) {
  const s = besidesNull(schema);
  const item = s.type === "array" && s.items ? besidesNull(s.items) : null;
  const common = { schema: s, nullable: s.nullable };
  if (s.title === FILE || item?.title === FILE) {
    return { ...common, kind: "files", many: item !== null, endings: (item ?? s).endings ?? [] };
  }
  if (s.title === "a decimal number") return { ...common, kind: "decimal" };
  if (s.title?.startsWith("a date and time")) {
    return { ...common, kind: "text", type: "datetime-local", asTyped: true };
  }
  const each = item && fieldOf(item);
  if (["text", "number", "decimal", "choice"].includes(each?.kind)) {
    return { ...common, kind: "lines", each };
  }
  return { ...kindOf(s.choices ? { enum: s.choices } : s), ...common };
}

const number = (value) => value?.text ?? value;

/** The sentences that say what a field takes. */
export function hintsOf({ kind, whole, endings, each, schema: s }) {
  const [least, most] = [
    number(s.minimum ?? s.minLength ?? s.minItems),
    number(s.maximum ?? s.maxLength ?? s.maxItems),
  ];
  const range =
    least !== undefined && most !== undefined
      ? [`from ${least} to ${most}`]
      : [least !== undefined && `at least ${least}`, most !== undefined && `at most ${most}`];
  const limits = [
    ...range,
    s.exclusiveMinimum !== undefined && `more than ${number(s.exclusiveMinimum)}`,
    s.exclusiveMaximum !== undefined && `less than ${number(s.exclusiveMaximum)}`,
  ]
    .filter(Boolean)
    .join(" and ");
  const counted = (what) =>
    limits && `${limits.charAt(0).toUpperCase()}${limits.slice(1)} ${what}.`;
  const hints =
    {
      number: [
        `${s.title ? title(s.title) : whole ? "A whole number" : "A number"}${limits && `, ${limits}`}.`,
      ],
      decimal: [`A number${limits && `, ${limits}`}.`],
      text: [counted("characters")],
      files: [endings?.length > 0 && `Takes ${endings.join(", ")}.`, counted("files")],
      lines: [
        "One in each line.",
        each?.texts && `Each is one of: ${each.texts.map((text) => JSON.parse(text)).join(", ")}.`,
        each?.type === "date" && "Write days like 2026-12-31 or 31.12.2026.",
        counted("lines"),
      ],
      json: [
        s.type &&
          `Written as JSON, like ${s.type === "array" ? '["a", 1]' : JSON.stringify(Object.fromEntries(Object.keys(s.properties ?? { name: 1 }).map((key) => [key, "…"])))}.`,
      ],
    }[kind] ?? [];
  return [...hints, s.examples?.length > 0 && `For example: ${s.examples.join(", ")}.`]
    .filter(Boolean)
    .join(" ");
}

/** The JSON text of what was typed. It throws a sentence if that is not what the field takes. start is what the field began with. */
export function read(field, text, start = "") {
  if (field.kind === "lines") {
    return `[${text
      .split("\n")
      .map((line) => line.trim())
      .filter(Boolean)
      .map((line) => readLine(field.each, line, start.split("\n")))
      .join(",")}]`;
  }
  if (field.asTyped) return JSON.stringify(text);
  return encode(
    ["number", "decimal"].includes(field.kind)
      ? { ...field, kind: "number", nullable: false }
      : field,
    text,
    start,
  );
}

function readLine(field, line, defaults) {
  if (field.kind === "choice") {
    return field.texts.find((text) => String(JSON.parse(text)) === line) ?? JSON.stringify(line);
  }
  return field.type === "date"
    ? JSON.stringify(readDate(line))
    : read(field, line, defaults.includes(line) ? line : "");
}

/** A sentence of the node as the desk says it. */
export function plainly({ status, code, message, hint }) {
  if (status === 0 || status === 502 || status === 504) {
    return "There is no connection right now. Try again in a moment.";
  }
  if (code === "disk_full" || status === 507) {
    return "There is no room left to keep this. Tell the person who gave you the address.";
  }
  if (status >= 500 || code === "upgrade_needed") {
    return "This does not work right now. Try again in a moment, or tell the person who gave you the address.";
  }
  const sentence = (text) => `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;
  const about = message.match(/^the argument \w+(\S*) of \S+ (.*)$/s);
  if (about) {
    return sentence(`${about[1] ? "a part of this" : "this"} ${about[2].replace(" or null", "")}`);
  }
  return [message, !hint?.startsWith("it is ") && hint].filter(Boolean).map(sentence).join(" ");
}

/** How a run stands. */
export const STATES = {
  queued: "Waiting for its turn",
  running: "Working on it",
  waiting: "Waiting for somebody to answer a question",
  completed: "Done",
  failed: "It did not work",
  cancelled: "Stopped",
  gone: "No longer kept",
  unavailable: "Cannot be shown right now",
};

export const isOver = (status) => !["queued", "running", "waiting"].includes(status);

export const when = (ms) =>
  new Date(Number(ms)).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "short" });
