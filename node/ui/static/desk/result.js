// Displays a run's result and offers it for download: tables, images, PDFs, text and other files.

import { get, nodeURL } from "../api.js";
import { bytes, count } from "../format.js";
import { Markdown } from "../markdown.js";
import { Table, asTable } from "../run/data.js";
import { Preview, isImage } from "../run/preview.js";
import { useTruncated } from "../truncated.js";
import { EXPIRED_KEY } from "../values.js";
import { html, useEffect, useState } from "../view.js";
import { apiPath } from "./router.js";
import { friendlyError, title } from "./text.js";
import { toCSV, toItems, toPairs, toText } from "./values.js";

const MAX_VALUE_BYTES = 16 << 20;
const MAX_ITEMS = 200; // per list or dict
const MAX_OPEN_PREVIEWS = 6; // files previewed without a click

const filePath = (run, key) => apiPath("/api/desk/file", { runId: run.runId, key });
const fileName = (file) => file.path.split("/").pop();

/** @param {Props<{ run: API["DeskResult"], file: API["DeskFile"] }>} props */
function File({ run, file, open }) {
  const [shown, setShown] = useState(open);
  const url = nodeURL(filePath(run, file.key));
  const pdf = /\.pdf$/i.test(file.path);
  const previewable = pdf
    ? navigator.pdfViewerEnabled
    : isImage(file.path) || /\.([ct]sv|txt|md|markdown|html?|json|log|xml)$/i.test(file.path);
  return html`
    <ul class="rows">
      <li>
        <span>${file.path} <small>${bytes(Number(file.size))}</small></span>
        ${
          previewable &&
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
          download=${fileName(file)}
          aria-label=${`Download ${file.path}`}
        >
          Download
        </a>
      </li>
    </ul>
    ${
      previewable &&
      shown &&
      (pdf
        ? html`<iframe class="report" title=${file.path} src=${`${url}&pdf`}></iframe>`
        : html`
          <${Preview} path=${file.path} entry=${{ blobKey: file.key, size: file.size, url }} />
        `)
    }
  `;
}

/**
 * A table. A list of dicts can be downloaded in full; for a DataFrame, only the first rows are
 * available.
 */
function ResultTable({ run, name, data, table, references }) {
  const [href, setHref] = useState(null);
  useEffect(() => {
    if (!Array.isArray(data)) return undefined;
    const { columns, rows } = asTable(data, true);
    // The separator that spreadsheets expect in this locale.
    const separator = (1.5).toLocaleString().includes(",") ? ";" : ",";
    const url = URL.createObjectURL(
      new Blob([toCSV([columns, ...rows], references, separator)], { type: "text/csv" }),
    );
    setHref(url);
    return () => URL.revokeObjectURL(url);
  }, []);
  const rows = table.rows.map((row) =>
    row.map((cell) => (typeof cell === "number" || cell?.text ? cell : toText(cell, references))),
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

const findAsset = (data, references) =>
  data?.type === "ref" && references[data.index]?.files.length > 0 ? references[data.index] : null;

/** Returns whether a value needs more than one line. */
function isLarge(data, references) {
  if (typeof data === "string") return data.includes("\n");
  return Boolean(
    findAsset(data, references) ||
    asTable(data) ||
    (toPairs(data)?.flat() ?? toItems(data))?.some((part) => isLarge(part, references)),
  );
}

function ResultValue({ data, name, ...props }) {
  const { run, references, open } = props;
  const asset = findAsset(data, references);
  const table = asTable(data);
  const allPairs = toPairs(data);
  const allItems = toItems(data);
  const [shown, more] = useTruncated(allPairs ?? allItems ?? [], MAX_ITEMS, "line");
  const pairs = allPairs && shown;
  const items = allItems && shown;
  if (asset) {
    return html`
      ${asset.files.map(
        (file) => html`
          <${File} key=${file.path} run=${run} file=${file} open=${open.includes(file)} />
        `,
      )}
      ${asset.more > 0 && html`<p class="muted">Showing ${asset.files.length} of ${count(asset.files.length + asset.more, "file")}. Ask the author of this form for the others.</p>`}
    `;
  }
  if (table) {
    return html`
      <${ResultTable}
        run=${run}
        name=${name}
        data=${data}
        table=${table}
        references=${references}
      />
    `;
  }
  if (pairs?.length === 0 || items?.length === 0) {
    return html`<p class="muted">The result is empty.</p>`;
  }
  if (pairs) {
    const label = (key) =>
      /^[a-z]+(_[a-z]+)*$/.test(key) ? title(String(key)) : toText(key, references);
    const inlinePairs = pairs.filter(([, part]) => !isLarge(part, references));
    return html`
      ${
        inlinePairs.length > 0 &&
        html`
          <dl>
            ${inlinePairs.map(
              ([key, part]) => html`<dt>${label(key)}</dt><dd>${toText(part, references)}</dd>`,
            )}
          </dl>
        `
      }
      ${pairs
        .filter((pair) => !inlinePairs.includes(pair))
        .map(
          ([key, part]) => html`
            <h3>${label(key)}</h3>
            <${ResultValue} ...${props} data=${part} name=${toText(key, references)} />
          `,
        )}
      ${more}
    `;
  }
  if (items) {
    return html`
      ${
        isLarge(data, references)
          ? items.map((item) => html`<${ResultValue} ...${props} data=${item} name=${name} />`)
          : html`<ul>${items.map((item) => html`<li>${toText(item, references)}</li>`)}</ul>`
      }
      ${more}
    `;
  }
  return typeof data === "string" && /^\s*#{1,3} \S/.test(data)
    ? html`<${Markdown} text=${data} />`
    : html`<p class="lines">${toText(data, references)}</p>`;
}

/** @param {Props<{ run: API["DeskResult"] | API["DeskScheduledRun"] }>} props */
export function Result({ run }) {
  const {
    data,
    key,
    size = 0,
    references,
  } = /** @type {NonNullable<typeof run.result>} */ (run.result);
  const [loaded, setLoaded] = useState(key ? {} : { data });
  useEffect(() => {
    if (key && key !== EXPIRED_KEY && size <= MAX_VALUE_BYTES) {
      get(filePath(run, key)).then(
        (value) => setLoaded({ data: value }),
        (error) => setLoaded({ error }),
      );
    }
  }, [key]);
  if (key === EXPIRED_KEY) return html`<p>The result has expired, and has been deleted.</p>`;
  if (key && size > MAX_VALUE_BYTES) {
    return html`
      <p>The result is too large to display.</p>
      <${File} run=${run} file=${{ path: `${run.target}.json`, key, size }} />
    `;
  }
  if (loaded.error) return html`<p class="problem" role="alert">${friendlyError(loaded.error)}</p>`;
  if (loaded.data === undefined) return html`<p class="muted">Loading…</p>`;
  return (
    loaded.data !== null &&
    html`
      <h2>Result</h2>
      ${
        references.some((r) => r.expired) &&
        html`<p>Large files and data in this result have expired, and have been deleted.</p>`
      }
      <${ResultValue}
        run=${run}
        data=${loaded.data}
        references=${references}
        open=${references.flatMap((r) => r.files).slice(0, MAX_OPEN_PREVIEWS)}
      />
    `
  );
}

/**
 * The values that the user submitted.
 * @param {Props<{ run: API["DeskResult"] }>} props
 */
export function Inputs({ run }) {
  /** @param {API["DeskValue"]} value */
  const format = ({ data, key, references }) => {
    if (key === EXPIRED_KEY) return "(expired)";
    const files = references.flatMap((r) => r.files);
    if (files.length === 0) return key ? "(too long to display)" : toText(data, references);
    const links = files.map(
      (file) => html`
        <div>
          <a href=${nodeURL(filePath(run, file.key))} download=${fileName(file)}>${file.path}</a>
        </div>
      `,
    );
    return [links, references.some((r) => r.expired) && "(other files have expired)"];
  };
  const inputs = run.given.filter(
    (value) => value.data?.type !== "default" && format(value) !== "",
  );
  return (
    inputs.length > 0 &&
    html`
      <dl>
        ${inputs.map((value) => html`<dt>${title(value.name)}</dt><dd>${format(value)}</dd>`)}
      </dl>
    `
  );
}
