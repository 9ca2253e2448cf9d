// Recorded values, errors and log lines as texts.

import { Exact } from "./api.js";
import { bytes, count } from "./format.js";

const WIDE = 88; // what is longer has a line for each item

/** Encoded data as text in the manner of Python; references by the value's list. */
export function pretty(data, references = [], indent = "") {
  if (data === null || data === undefined) return "None";
  if (data instanceof Exact) return data.text;
  if (data === true) return "True";
  if (data === false) return "False";
  if (typeof data === "string") return JSON.stringify(data);
  if (typeof data === "number") return String(data);
  const inner = `${indent}  `;
  const texts = (items) => items.map((item) => pretty(item, references, inner));
  if (Array.isArray(data)) return joined(texts(data), "[", "]", indent);
  switch (data.type) {
    case "dict":
      return joined(pairs(texts(data.items)), "{", "}", indent);
    case "set":
      return data.items.length ? joined(texts(data.items), "{", "}", indent) : "set()";
    case "tuple":
      return data.items.length === 1
        ? `(${texts(data.items)[0]},)`
        : joined(texts(data.items), "(", ")", indent);
    case "datetime":
    case "date":
    case "time":
    case "decimal":
    case "uuid":
      return String(data.value);
    case "duration":
      return `${data.value instanceof Exact ? data.value.text : data.value} s`;
    case "default":
      return "(default)";
    case "stream":
      return `<stream ${data.id}${data.stride ? `[${data.stride.start}:${data.stride.stop ?? ""}:${data.stride.step}]` : ""}>`;
    case "ref":
      return data.text ?? reference(references[data.index]);
  }
  return joined(pairs(texts(Object.entries(data).flat())), "{", "}", indent);
}

/** The ids of the streams in encoded data. */
export function streamsIn(data, found = new Set()) {
  if (data?.type === "stream") {
    found.add(data.id);
  } else if (data && typeof data === "object") {
    for (const part of Object.values(data)) streamsIn(part, found);
  }
  return [...found];
}

function pairs(texts) {
  return Array.from(
    { length: texts.length >> 1 },
    (_, i) => `${texts[2 * i]}: ${texts[2 * i + 1]}`,
  );
}

function joined(texts, open, close, indent) {
  const line = `${open}${texts.join(", ")}${close}`;
  if (texts.length === 0 || (indent.length + line.length <= WIDE && !line.includes("\n"))) {
    return line;
  }
  return `${open}\n${texts.map((text) => `${indent}  ${text},\n`).join("")}${indent}${close}`;
}

/** What is known of an asset without asking. */
export function summary({ name, totalCount, totalSize }) {
  return `${name ? `"${name}"` : "(untitled)"} (${count(Number(totalCount), "file")}, ${bytes(Number(totalSize))})`;
}

function reference(ref) {
  switch (ref?.type) {
    case "execution":
      return `<execution ${ref.module}/${ref.target} ${ref.executionId}>`;
    case "asset":
      return `<asset ${summary(ref.asset ?? ref)}>`;
    case "input":
      return `<input ${ref.inputId}>`;
    case "fragment":
      return `<${ref.metadata?.type ?? ref.format}, ${bytes(ref.size)}>`;
  }
  return "<reference>";
}

/** An error as Python prints it. */
export function traceback(error) {
  const frames = error.frames.map(frame);
  const head = frames.length ? `Traceback (most recent call last):\n${frames.join("")}` : "";
  return `${head}${error.type && `${error.type}: `}${error.message}`;
}

/** A frame as Python prints it; without a file it is a line between tracebacks, or names the step of the frames below. */
function frame(f) {
  if (!f.file) return f.name ? `in ${f.name}:\n` : `${f.code ?? ""}\n`;
  return `  File "${f.file}", line ${f.line}${f.name ? `, in ${f.name}` : ""}\n${f.code ? `    ${f.code}\n` : ""}`;
}

/** A Value within a text. */
export function shown(v) {
  return v.type === "blob"
    ? `<${v.size} bytes>`
    : typeof v.data === "string"
      ? v.data
      : pretty(v.data, v.references);
}

/** The text of a log entry: placeholders filled in, other values behind it. */
export function logText(entry) {
  const used = new Set();
  const text = (entry.template ?? "").replace(/\{(\w+)\}/g, (whole, name) => {
    if (!(name in entry.values)) return whole;
    used.add(name);
    return shown(entry.values[name]);
  });
  const rest = Object.keys(entry.values)
    .filter((name) => !used.has(name))
    .sort()
    .map((name) => `${name}=${shown(entry.values[name])}`);
  return [text, ...rest].join(" ");
}
