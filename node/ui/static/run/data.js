// Values as what they are: tables, texts and Markdown. Anything else is written as in Python.

import { Exact } from "../api.js";
import { Markdown } from "../markdown.js";
import { count } from "../format.js";
import { pretty } from "../values.js";
import { html, useState } from "../view.js";

const ROWS = 200;
const COLUMNS = 50;

/** The table in encoded data, { columns, rows, total, width }: the beginning of a DataFrame, or a list of dicts that have the same keys. null if there is none. */
export function tableIn(data) {
  if (data?.type === "ref") return data.table ?? null;
  if (!Array.isArray(data) || data.length === 0) return null;
  const all = data.map(fields);
  const columns = [...new Set(all.flatMap((one) => [...(one?.keys() ?? [])]))];
  if (
    columns.length === 0 ||
    columns.length > COLUMNS ||
    !all.every((one) => one?.size >= columns.length / 2)
  ) {
    return null;
  }
  return {
    columns,
    rows: all.slice(0, ROWS).map((one) => columns.map((name) => one.get(name))),
    total: data.length,
    width: columns.length,
  };
}

/** The items of a dict whose keys are texts; null for anything else. */
function fields(data) {
  if (data?.type !== "dict" || !Array.isArray(data.items)) return null;
  const pairs = Array.from({ length: data.items.length / 2 }, (_, i) =>
    data.items.slice(2 * i, 2 * i + 2),
  );
  return pairs.every(([key]) => typeof key === "string") ? new Map(pairs) : null;
}

/** A number as people read it, with at least two decimals that count. */
export function rounded(number) {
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
      return html`<td class="number" title=${value}>${rounded(value)}</td>`;
    }
    return value instanceof Exact
      ? html`<td class="number">${value.text}</td>`
      : html`<td>${typeof value === "string" ? value : pretty(value, references)}</td>`;
  };
  const cut = [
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
    ${cut.length > 0 && html`<p class="quiet">${cut.join(", ")}</p>`}
  `;
}

/** What is better not written as in Python; null for anything else. */
function special(data, references) {
  const table = tableIn(data);
  if (table) return html`<${Table} ...${table} references=${references} />`;
  if (typeof data === "string" && data.trim().includes("\n")) {
    return /^\s*#{1,3} \S/.test(data)
      ? html`<${Markdown} text=${data} />`
      : html`<pre>${data}</pre>`;
  }
  const parts = [...(fields(data) ?? [])].map(([name, part]) => [name, part, tableIn(part)]);
  if (!parts.some(([, , found]) => found)) return null;
  return parts.map(
    ([name, part, found]) => html`
      <h3 key=${name}>${name}</h3>
      ${
        found
          ? html`<${Table} ...${found} references=${references} />`
          : html`<pre>${pretty(part, references)}</pre>`
      }
    `,
  );
}

export function Data({ data, references }) {
  const [written, setWritten] = useState(false);
  const shown = special(data, references);
  if (!shown) return html`<pre>${pretty(data, references)}</pre>`;
  return html`
    ${written ? html`<pre>${pretty(data, references)}</pre>` : shown}
    <button class="link" onClick=${() => setWritten(!written)}>
      ${written ? "Show it as before" : "Show it as Python writes it"}
    </button>
  `;
}
