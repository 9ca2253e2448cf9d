// Renders values as tables, text or Markdown where possible, and otherwise in Python syntax.

import { ExactNumber } from "../api.js";
import { count } from "../format.js";
import { Markdown } from "../markdown.js";
import { pretty } from "../values.js";
import { html, useState } from "../view.js";

const MAX_ROWS = 200;
const MAX_COLUMNS = 50;

/**
 * Returns encoded data as a table, { columns, rows, total, width }, if it is the head of a
 * DataFrame or a list of dicts with similar keys. Otherwise returns null.
 */
export function asTable(data) {
  if (data?.type === "ref") return data.table ?? null;
  if (!Array.isArray(data) || data.length === 0) return null;
  const records = data.map(fields);
  const columns = [...new Set(records.flatMap((record) => [...(record?.keys() ?? [])]))];
  if (
    columns.length === 0 ||
    columns.length > MAX_COLUMNS ||
    !records.every((record) => record?.size >= columns.length / 2)
  ) {
    return null;
  }
  return {
    columns,
    rows: records.slice(0, MAX_ROWS).map((record) => columns.map((name) => record.get(name))),
    total: data.length,
    width: columns.length,
  };
}

/** Returns the items of a dict with string keys, or null for other values. */
function fields(data) {
  if (data?.type !== "dict" || !Array.isArray(data.items)) return null;
  const pairs = Array.from({ length: data.items.length / 2 }, (_, i) =>
    data.items.slice(2 * i, 2 * i + 2),
  );
  return pairs.every(([key]) => typeof key === "string") ? new Map(pairs) : null;
}

/** Rounds a number for display, keeping at least two significant decimals. */
export function formatNumber(number) {
  if (Number.isInteger(number) || Math.abs(number) >= 1e15) return String(number);
  if (Math.abs(number) < 0.001) return String(Number(number.toPrecision(4)));
  return String(
    Number(number.toFixed(Math.max(2, 6 - Math.floor(Math.abs(number)).toString().length))),
  );
}

export function Table({ columns, rows, total, width, references }) {
  const cell = (value) => {
    if (value === null || value === undefined) return html`<td></td>`;
    if (typeof value === "number") {
      return html`<td class="number" title=${value}>${formatNumber(value)}</td>`;
    }
    return value instanceof ExactNumber
      ? html`<td class="number">${value.text}</td>`
      : html`<td>${typeof value === "string" ? value : pretty(value, references)}</td>`;
  };
  const truncated = [
    total > rows.length && `${rows.length.toLocaleString("en")} of ${count(total, "row")}`,
    width > columns.length && `${columns.length} of ${count(width, "column")}`,
  ].filter(Boolean);
  return html`
    <div class="preview" tabindex="0">
      <table>
        <thead><tr>${columns.map((name) => html`<th>${name}</th>`)}</tr></thead>
        <tbody>${rows.map((row) => html`<tr>${row.map(cell)}</tr>`)}</tbody>
      </table>
    </div>
    ${truncated.length > 0 && html`<p class="muted">${truncated.join(", ")}</p>`}
  `;
}

/** Renders data in a richer format than Python syntax, or returns null if none applies. */
function renderRich(data, references) {
  const table = asTable(data);
  if (table) return html`<${Table} ...${table} references=${references} />`;
  if (typeof data === "string" && data.trim().includes("\n")) {
    return /^\s*#{1,3} \S/.test(data)
      ? html`<${Markdown} text=${data} />`
      : html`<pre>${data}</pre>`;
  }
  const parts = [...(fields(data) ?? [])].map(([name, part]) => [name, part, asTable(part)]);
  if (!parts.some(([, , partTable]) => partTable)) return null;
  return parts.map(
    ([name, part, partTable]) => html`
      <h3 key=${name}>${name}</h3>
      ${
        partTable
          ? html`<${Table} ...${partTable} references=${references} />`
          : html`<pre>${pretty(part, references)}</pre>`
      }
    `,
  );
}

export function Data({ data, references }) {
  const [raw, setRaw] = useState(false);
  const rich = renderRich(data, references);
  if (!rich) return html`<pre>${pretty(data, references)}</pre>`;
  return html`
    ${raw ? html`<pre>${pretty(data, references)}</pre>` : rich}
    <button class="link" onClick=${() => setRaw(!raw)}>
      ${raw ? "Show formatted" : "Show as Python"}
    </button>
  `;
}
