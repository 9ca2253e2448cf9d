// Renders values as tables, files, text or Markdown where possible, and otherwise in Python syntax.

import { ExactNumber } from "../api.js";
import { count } from "../format.js";
import { Markdown } from "../markdown.js";
import { pretty } from "../values.js";
import { html, useState } from "../view.js";
import { ReferencedAssets } from "./assets.js";

const MAX_ROWS = 200;
const MAX_COLUMNS = 100;
const MIN_FILL = 0.05; // the share of cells with a value; dicts with fewer common keys are not rows

/**
 * Returns encoded data as a table, { columns, rows, total, width }, if it is the head of a
 * DataFrame or a list of dicts. Otherwise returns null. Only the first rows and columns are included,
 * unless whole is set.
 */
export function asTable(data, whole = false) {
  if (data?.type === "ref") return data.table ?? null;
  if (!Array.isArray(data)) return null;
  const records = data.map(fields).filter((record) => record !== null);
  if (records.length < data.length) return null;
  const keys = records.flatMap((record) => [...record.keys()]);
  const allColumns = [...new Set(keys)];
  if (keys.length === 0 || keys.length < MIN_FILL * allColumns.length * records.length) return null;
  const columns = whole ? allColumns : allColumns.slice(0, MAX_COLUMNS);
  const rows = whole ? records : records.slice(0, MAX_ROWS);
  return {
    columns,
    rows: rows.map((record) => columns.map((name) => record.get(name))),
    total: data.length,
    width: allColumns.length,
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

/** links maps the values of cells to the elements that replace them. */
export function Table({ columns, rows, total, width, references, links }) {
  const cell = (value) => {
    if (links?.has(value)) return html`<td>${links.get(value)}</td>`;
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

/**
 * Renders a file, a table, or a collection that contains one. Returns null for other data. Adds the
 * references of the files that it renders to linked.
 */
function renderStructure(data, references, linked) {
  const isAsset = (part) => part?.type === "ref" && references[part.index]?.asset;
  const render = (part) => renderStructure(part, references, linked);
  const plain = (part) => html`<pre>${pretty(part, references)}</pre>`;
  if (isAsset(data)) {
    linked.add(references[data.index]);
    return html`<${ReferencedAssets} references=${[references[data.index]]} />`;
  }
  const table = asTable(data);
  if (table) {
    const links = new Map(
      table.rows
        .flat()
        .filter(isAsset)
        .map((cell) => [cell, render(cell)]),
    );
    return html`<${Table} ...${table} references=${references} links=${links} />`;
  }
  const items = data?.type === "tuple" ? data.items : data;
  if (Array.isArray(items)) {
    return items.length <= MAX_ROWS && items.some(isAsset)
      ? items.map((item) => render(item) ?? plain(item))
      : null;
  }
  const parts = [...(fields(data) ?? [])].map(([name, part]) => [name, part, render(part)]);
  if (!parts.some(([, , rich]) => rich)) return null;
  return html`
    <div class="value-fields">
      ${parts.map(([name, part, rich]) => html`<div key=${name}><h3>${name}</h3>${rich ?? plain(part)}</div>`)}
    </div>
  `;
}

/** Renders a multiline string. Returns null for other data. */
function renderText(data) {
  if (typeof data !== "string" || !data.trim().includes("\n")) return null;
  return /^\s*#{1,3} \S/.test(data) ? html`<${Markdown} text=${data} />` : html`<pre>${data}</pre>`;
}

/** Files that cannot be linked where they appear in the data are listed below it. */
export function Data({ data, references = [] }) {
  const [raw, setRaw] = useState(false);
  const linked = new Set();
  const rich = renderText(data) ?? renderStructure(data, references, linked);
  return html`
    ${rich && !raw ? rich : html`<pre>${pretty(data, references)}</pre>`}
    <${ReferencedAssets} references=${references.filter((r) => !linked.has(r))} />
    ${
      rich &&
      html`
        <button class="link" onClick=${() => setRaw(!raw)}>
          ${raw ? "Show formatted" : "Show as Python"}
        </button>
      `
    }
  `;
}
