// Formats recorded values, errors and log entries as text.

import { ExactNumber } from "./api.js";
import { bytes, count } from "./format.js";

const MAX_WIDTH = 88; // longer values get one line per item

/** The blob key of a value that retention has removed. It equals apitype.ExpiredKey. */
export const EXPIRED_KEY = "6578706972656400000000000000000000000000000000000000000000000000";

/** Returns whether retention has removed a value, or a part of it. Small data remains. */
export const isExpired = (value) => value?.key === EXPIRED_KEY;

/**
 * Formats a value without loading its blob, which appears as blobText.
 * @param {API["Value"]} v
 */
export function valueText(v, blobText) {
  if (isExpired(v)) return v.data ? pretty(v.data, v.references) : "<expired>";
  return v.type === "blob" ? blobText : pretty(v.data, v.references);
}

/** Formats encoded data like Python's repr. references is the value's list of references. */
export function pretty(data, references = [], indent = "") {
  if (data === null || data === undefined) return "None";
  if (data instanceof ExactNumber) return data.text;
  if (data === true) return "True";
  if (data === false) return "False";
  if (typeof data === "string") return JSON.stringify(data);
  if (typeof data === "number") return String(data);
  const inner = `${indent}  `;
  const formatAll = (items) => items.map((item) => pretty(item, references, inner));
  if (Array.isArray(data)) return formatList(formatAll(data), "[", "]", indent);
  switch (data.type) {
    case "dict":
      return formatList(pairs(formatAll(data.items)), "{", "}", indent);
    case "set":
      return data.items.length ? formatList(formatAll(data.items), "{", "}", indent) : "set()";
    case "tuple":
      return data.items.length === 1
        ? `(${formatAll(data.items)[0]},)`
        : formatList(formatAll(data.items), "(", ")", indent);
    case "datetime":
    case "date":
    case "time":
    case "decimal":
    case "uuid":
      return String(data.value);
    case "duration":
      return `${data.value instanceof ExactNumber ? data.value.text : data.value} s`;
    case "default":
      return "(default)";
    case "stream":
      return `<stream ${data.id}${data.stride ? `[${data.stride.start}:${data.stride.stop ?? ""}:${data.stride.step}]` : ""}>`;
    case "ref":
      return data.text ?? formatReference(references[data.index]);
  }
  return formatList(pairs(formatAll(Object.entries(data).flat())), "{", "}", indent);
}

/** Returns the IDs of the streams in encoded data. */
export function findStreams(data, ids = new Set()) {
  if (data?.type === "stream") {
    ids.add(data.id);
  } else if (data && typeof data === "object") {
    for (const part of Object.values(data)) findStreams(part, ids);
  }
  return [...ids];
}

function pairs(items) {
  return Array.from(
    { length: items.length >> 1 },
    (_, i) => `${items[2 * i]}: ${items[2 * i + 1]}`,
  );
}

function formatList(items, open, close, indent) {
  const line = `${open}${items.join(", ")}${close}`;
  if (items.length === 0 || (indent.length + line.length <= MAX_WIDTH && !line.includes("\n"))) {
    return line;
  }
  return `${open}\n${items.map((text) => `${indent}  ${text},\n`).join("")}${indent}${close}`;
}

/**
 * Summarizes an asset without fetching it.
 * @param {API["AssetSummary"]} asset
 */
export function assetSummary({ name, totalCount, totalSize, expired }) {
  if (expired && !totalCount) return "(expired files)";
  return `${name ? `"${name}"` : "(untitled)"} (${count(Number(totalCount), "file")}, ${bytes(Number(totalSize))}${expired ? ", expired" : ""})`;
}

function formatReference(ref) {
  switch (ref?.type) {
    case "execution":
      return `<execution ${ref.module}/${ref.target} ${ref.executionId}>`;
    case "asset":
      return `<asset ${assetSummary(ref.asset ?? ref)}>`;
    case "input":
      return `<input ${ref.inputId}>`;
    case "fragment":
      if (ref.text) return ref.text;
      return `<${ref.metadata?.type ?? ref.format}, ${bytes(ref.totalSize ?? ref.size)}${ref.blobKey === EXPIRED_KEY ? ", expired" : ""}>`;
  }
  return "<reference>";
}

/**
 * Formats an error as a Python traceback.
 * @param {API["Failure"]} error
 */
export function traceback(error) {
  const frames = error.frames.map(formatFrame);
  const head = frames.length ? `Traceback (most recent call last):\n${frames.join("")}` : "";
  return `${head}${error.type && `${error.type}: `}${error.message}`;
}

/**
 * Formats a stack frame as Python does. A frame without a file either separates tracebacks or names
 * the step that the following frames belong to.
 * @param {API["Frame"]} f
 */
function formatFrame(f) {
  if (!f.file) return f.name ? `in ${f.name}:\n` : `${f.code ?? ""}\n`;
  return `  File "${f.file}", line ${f.line}${f.name ? `, in ${f.name}` : ""}\n${f.code ? `    ${f.code}\n` : ""}`;
}

/**
 * Formats a value for interpolation into text.
 * @param {API["Value"]} v
 */
export function inlineValue(v) {
  return typeof v.data === "string" ? v.data : valueText(v, `<${v.size} bytes>`);
}

/**
 * Formats a log entry: fills in its placeholders and appends the remaining values.
 * @param {API["LogEntry"]} entry
 */
export function logText(entry) {
  const used = new Set();
  const text = (entry.template ?? "").replace(/\{(\w+)\}/g, (match, name) => {
    if (!(name in entry.values)) return match;
    used.add(name);
    return inlineValue(entry.values[name]);
  });
  const rest = Object.keys(entry.values)
    .filter((name) => !used.has(name))
    .sort()
    .map((name) => `${name}=${inlineValue(entry.values[name])}`);
  return [text, ...rest].join(" ");
}
