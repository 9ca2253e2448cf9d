// What a run has given, to look at and to download: tables, pictures, PDFs, texts and other files.

import { at, get } from "../api.js";
import { Markdown } from "../markdown.js";
import { Table, tableIn } from "../run/data.js";
import { Preview, isImage } from "../run/preview.js";
import { bytes, count } from "../format.js";
import { html, useEffect, useState } from "../view.js";
import { asked } from "./router.js";
import { csvOf, itemsOf, pairsOf, textOf } from "./values.js";
import { plainly, title } from "./text.js";

const LOADABLE = 16 << 20; // bytes of a value
const LISTED = 200; // items of a list or a dict
const OPEN = 6; // so many files of a result are shown without a click

const pathOf = (run, key) => asked("/api/desk/file", { runId: run.runId, key });
const nameOf = (file) => file.path.split("/").pop();

function File({ run, file, open }) {
  const [shown, setShown] = useState(open);
  const url = at(pathOf(run, file.key));
  const pdf = /\.pdf$/i.test(file.path);
  const seen = pdf
    ? navigator.pdfViewerEnabled
    : isImage(file.path) || /\.([ct]sv|txt|md|markdown|html?|json|log|xml)$/i.test(file.path);
  return html`
    <ul class="rows">
      <li>
        <span>${file.path} <small>${bytes(Number(file.size))}</small></span>
        ${
          seen &&
          !shown &&
          html`
            <button class="link" aria-label=${`Show ${file.path}`} onClick=${() => setShown(true)}>
              Show
            </button>
          `
        }
        <a
          class="button"
          href=${url}
          download=${nameOf(file)}
          aria-label=${`Download ${file.path}`}
        >
          Download
        </a>
      </li>
    </ul>
    ${
      seen &&
      shown &&
      (pdf
        ? html`<iframe class="report" title=${file.path} src=${`${url}&pdf`}></iframe>`
        : html`
          <${Preview} path=${file.path} entry=${{ blobKey: file.key, size: file.size, url }} />
        `)
    }
  `;
}

/** A table. All rows of a list of dicts can be downloaded; of a DataFrame, only the beginning is at hand. */
function Rows({ run, name, data, table, references }) {
  const [href, setHref] = useState(null);
  useEffect(() => {
    if (!Array.isArray(data)) return undefined;
    const rows = data
      .map((row) => new Map(pairsOf(row)))
      .map((row) => table.columns.map((column) => row.get(column)));
    const separator = (1.5).toLocaleString().includes(",") ? ";" : ","; // as the spreadsheets of that country expect it
    const url = URL.createObjectURL(
      new Blob([csvOf([table.columns, ...rows], references, separator)], { type: "text/csv" }),
    );
    setHref(url);
    return () => URL.revokeObjectURL(url);
  }, []);
  const rows = table.rows.map((row) =>
    row.map((cell) => (typeof cell === "number" || cell?.text ? cell : textOf(cell, references))),
  );
  return html`
    <${Table} ...${table} rows=${rows} />
    ${
      href &&
      html`
        <p>
          <a class="button" href=${href} download=${`${name || run.target}.csv`}>
            Download the table
          </a>
        </p>
      `
    }
  `;
}

const filesOf = (data, references) =>
  data?.type === "ref" && references[data.index]?.files.length > 0 ? references[data.index] : null;

/** Whether a value needs more than a line. */
function isLarge(data, references) {
  if (typeof data === "string") return data.includes("\n");
  return Boolean(
    filesOf(data, references) ||
    tableIn(data) ||
    (pairsOf(data)?.flat() ?? itemsOf(data))?.some((part) => isLarge(part, references)),
  );
}

function Part({ data, name, ...all }) {
  const { run, references, open } = all;
  const more = (n, what) =>
    n > 0 && html`<p class="quiet">${count(n, `more ${what}`)} cannot be shown here.</p>`;
  const asset = filesOf(data, references);
  const table = tableIn(data);
  const pairs = pairsOf(data)?.slice(0, LISTED);
  const items = itemsOf(data)?.slice(0, LISTED);
  if (asset) {
    return html`
      ${asset.files.map(
        (file) => html`
          <${File} key=${file.path} run=${run} file=${file} open=${open.includes(file)} />
        `,
      )}
      ${more(asset.more, "file")}
    `;
  }
  if (table) {
    return html`
      <${Rows} run=${run} name=${name} data=${data} table=${table} references=${references} />
    `;
  }
  if (pairs?.length === 0 || items?.length === 0) {
    return html`<p class="quiet">The result is empty.</p>`;
  }
  if (pairs) {
    const label = (key) =>
      /^[a-z]+(_[a-z]+)*$/.test(key) ? title(String(key)) : textOf(key, references);
    const short = pairs.filter(([, part]) => !isLarge(part, references));
    return html`
      ${
        short.length > 0 &&
        html`
          <dl>
            ${short.map(
              ([key, part]) => html`<dt>${label(key)}</dt><dd>${textOf(part, references)}</dd>`,
            )}
          </dl>
        `
      }
      ${pairs
        .filter((pair) => !short.includes(pair))
        .map(
          ([key, part]) => html`
            <h3>${label(key)}</h3>
            <${Part} ...${all} data=${part} name=${textOf(key, references)} />
          `,
        )}
      ${more(data.items.length / 2 - LISTED, "line")}
    `;
  }
  if (items) {
    return html`
      ${
        isLarge(data, references)
          ? items.map((item) => html`<${Part} ...${all} data=${item} name=${name} />`)
          : html`<ul>${items.map((item) => html`<li>${textOf(item, references)}</li>`)}</ul>`
      }
      ${more(itemsOf(data).length - LISTED, "line")}
    `;
  }
  return typeof data === "string" && /^\s*#{1,3} \S/.test(data)
    ? html`<${Markdown} text=${data} />`
    : html`<p class="lines">${textOf(data, references)}</p>`;
}

export function Result({ run }) {
  const { data, key, size, references } = run.result;
  const [loaded, setLoaded] = useState(key ? {} : { data });
  useEffect(() => {
    if (key && size <= LOADABLE) {
      get(pathOf(run, key)).then(
        (all) => setLoaded({ data: all }),
        (error) => setLoaded({ error }),
      );
    }
  }, [key]);
  if (key && size > LOADABLE) {
    return html`
      <p>The result is too large to be shown.</p>
      <${File} run=${run} file=${{ path: `${run.target}.json`, key, size }} />
    `;
  }
  if (loaded.error) return html`<p class="problem" role="alert">${plainly(loaded.error)}</p>`;
  if (loaded.data === undefined) return html`<p class="quiet">Loading…</p>`;
  return (
    loaded.data !== null &&
    html`
      <h2>Result</h2>
      <${Part}
        run=${run}
        data=${loaded.data}
        references=${references}
        open=${references.flatMap((r) => r.files).slice(0, OPEN)}
      />
    `
  );
}

/** What the person has filled in. */
export function Given({ run }) {
  const shown = ({ data, key, references }) => {
    const files = references.flatMap((r) => r.files);
    if (files.length === 0) return key ? "(too long to be shown)" : textOf(data, references);
    return files.map(
      (file) => html`
        <div><a href=${at(pathOf(run, file.key))} download=${nameOf(file)}>${file.path}</a></div>
      `,
    );
  };
  const given = run.given.filter((value) => value.data?.type !== "default" && shown(value) !== "");
  return (
    given.length > 0 &&
    html`
      <dl>${given.map((value) => html`<dt>${title(value.name)}</dt><dd>${shown(value)}</dd>`)}</dl>
    `
  );
}
