// Previews of files that runs have kept. What is in a file cannot run: it is shown as an image, as text, or in a frame without scripts.

import { Exact, get, parse, topic } from "../api.js";
import { Markdown } from "../markdown.js";
import { bytes } from "../format.js";
import { html, useEffect, useState } from "../view.js";

const IMAGE = /\.(png|jpe?g|gif|webp|avif|bmp|ico)$/i;
const READ = 256 << 10; // how much of a file is read
const ROWS = 200;
const MOST_IMAGE = 20 << 20;

export const isImage = (path) => IMAGE.test(path) || /\.svg$/i.test(path);

/** The beginning of a file: { text, whole }; text is null if it is none. */
async function beginning(path, url) {
  const response = await fetch(url);
  if (!response.ok) throw new Error(`the node answered with status ${response.status}`);
  const reader = response.body.getReader();
  const parts = [];
  let whole = false;
  for (let size = 0; size < READ && !whole;) {
    const { done, value } = await reader.read();
    whole = done;
    if (value) parts.push(value);
    size += value?.length ?? 0;
  }
  reader.cancel();
  return { text: decoded(path, await new Blob(parts).arrayBuffer(), whole), whole };
}

/** Bytes as text, null if they are none. Spreadsheets still write tables that are no UTF-8. */
export function decoded(path, content, whole) {
  const decode = (encoding) => {
    try {
      return new TextDecoder(encoding, { fatal: true }).decode(content, { stream: !whole });
    } catch {
      return null;
    }
  };
  const text =
    decode("utf-8") ?? (/\.([ct]sv|txt|log)$/i.test(path) ? decode("windows-1252") : null);
  return text?.includes("\0") ? null : text;
}

/** What stands between the cells of a table: in many countries, spreadsheets write semicolons. */
export function separatorOf(path, text) {
  if (/\.tsv$/i.test(path)) return "\t";
  if (!/\.csv$/i.test(path)) return "";
  const [head] = text.split("\n", 1);
  return head.split(";").length > head.split(",").length ? ";" : ",";
}

/** The cells of a text with separated values, at most so many rows of it. */
export function cells(text, separator, most = ROWS) {
  const rows = [];
  const part = new RegExp(
    `(?:"((?:[^"]|"")*)"|([^${separator}\\r\\n]*))(${separator}|\\r?\\n|$)`,
    "y",
  );
  let row = [];
  while (rows.length < most && (part.lastIndex < text.length || row.length > 0)) {
    const found = part.exec(text);
    if (!found) return null; // no such text after all
    const [, quoted, plain, end] = found;
    row.push(quoted?.replaceAll('""', '"') ?? plain);
    if (end === separator) continue;
    rows.push(row);
    row = [];
  }
  return rows;
}

/** JSON with a line for each item; the text itself if it cannot be read. */
export function indented(text) {
  try {
    return JSON.stringify(
      parse(text),
      (_, value) => (value instanceof Exact ? JSON.rawJSON(value.text) : value),
      2,
    );
  } catch {
    return text;
  }
}

function Cells({ rows: [head, ...rows] }) {
  return html`
    <table>
      <thead><tr>${head.map((cell) => html`<th>${cell}</th>`)}</tr></thead>
      <tbody>
        ${rows.map((row) => html`<tr>${row.map((cell) => html`<td>${cell}</td>`)}</tr>`)}
      </tbody>
    </table>
  `;
}

function Text({ path, text, whole }) {
  const separator = separatorOf(path, text);
  const rows = separator && cells(text, separator);
  if (rows?.length > 0) {
    const cut = whole && cells(text, separator, ROWS + 1)?.length > ROWS;
    return html`
      <${Cells} rows=${whole || rows.length === ROWS ? rows : rows.slice(0, -1)} />
      ${cut && html`<p class="quiet">These are the first ${ROWS} rows.</p>`}
    `;
  }
  if (/\.(md|markdown)$/i.test(path) && whole) return html`<${Markdown} text=${text} />`;
  return html`<pre>${/\.(json|ipynb)$/i.test(path) && whole ? indented(text) : text}</pre>`;
}

/** A file: entry has its blobKey and size, and a url if it is not read as a blob. */
export function Preview({ path, entry }) {
  const { blobKey, size, url = `blobs/${blobKey}` } = entry;
  const image = IMAGE.test(path) && size <= MOST_IMAGE;
  const report = /\.html?$/i.test(path);
  const [found, setFound] = useState(null);
  useEffect(() => {
    setFound(null);
    if (image || report) return undefined;
    let ended = false;
    beginning(path, url)
      .catch((error) => ({ problem: error.message }))
      .then((all) => {
        if (!ended) setFound(all);
      });
    return () => {
      ended = true;
    };
  }, [blobKey]);
  if (image) return html`<div class="preview"><img src=${url} alt=${path} /></div>`;
  if (report) {
    return html`
      <iframe
        class="report"
        title=${path}
        sandbox=""
        src=${`${url}${url.includes("?") ? "&" : "?"}page`}
      ></iframe>
      <p class="quiet">Its scripts do not run here. Download it to use them.</p>
    `;
  }
  if (!found) return html`<div class="preview quiet">Loading…</div>`;
  const { text, whole, problem } = found;
  if (problem) {
    return html`<div class="preview problem">The file cannot be fetched now: ${problem}.</div>`;
  }
  if (text === null) {
    return html`<div class="preview quiet">This file is no text and no image.</div>`;
  }
  // Within <img>, the scripts and links of an SVG do nothing.
  if (/\.svg$/i.test(path) && whole) {
    return html`
      <div class="preview">
        <img src=${`data:image/svg+xml,${encodeURIComponent(text)}`} alt=${path} />
      </div>
    `;
  }
  return html`
    <div class="preview" tabindex="0">
      <${Text} path=${path} text=${text} whole=${whole} />
      ${
        !whole &&
        html`<p class="quiet">This is the beginning. The file has ${bytes(Number(size))}.</p>`
      }
    </div>
  `;
}

const BESIDE = 4;

/** Pictures and tables among assets, { assetId, asset }, for somebody who has to decide. */
export function Beside({ assets }) {
  const [files, setFiles] = useState([]);
  useEffect(() => {
    let ended = false;
    const listed = ({ assetId, asset }) =>
      asset.entry
        ? [asset.entry]
        : get(topic("asset", assetId)).then(
            ({ entries }) => Object.entries(entries).map(([path, entry]) => ({ ...entry, path })),
            () => [],
          );
    Promise.all(assets.map(listed)).then((all) => {
      const shown = all.flat().filter(({ path }) => isImage(path) || /\.[ct]sv$/i.test(path));
      if (!ended) {
        setFiles(shown.sort((a, b) => isImage(b.path) - isImage(a.path)).slice(0, BESIDE));
      }
    });
    return () => {
      ended = true;
    };
  }, [assets.map(({ assetId }) => assetId).join()]);
  return (
    files.length > 0 &&
    html`
      <div class="beside">
        ${files.map(
          (entry) => html`
            <figure key=${entry.blobKey}>
              <${Preview} path=${entry.path} entry=${entry} />
              <figcaption>
                <a href=${`blobs/${entry.blobKey}`} download=${entry.path.split("/").pop()}>
                  ${entry.path}
                </a>
              </figcaption>
            </figure>
          `,
        )}
      </div>
    `
  );
}
