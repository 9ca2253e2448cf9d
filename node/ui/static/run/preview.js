// File previews. File contents can never execute: they are shown as an image, as text, or in a
// sandboxed frame without scripts.

import { ExactNumber, get, parse, topic } from "../api.js";
import { bytes } from "../format.js";
import { Markdown } from "../markdown.js";
import { Truncated } from "../truncated.js";
import { html, useEffect, useState } from "../view.js";

const IMAGE = /\.(png|jpe?g|gif|webp|avif|bmp|ico)$/i;
const MAX_READ_BYTES = 256 << 10;
const MAX_ROWS = 200;
const MAX_IMAGE_BYTES = 20 << 20;

export const isImage = (path) => IMAGE.test(path) || /\.svg$/i.test(path);

/** Fetches the start of a file as { text, complete }. text is null for binary files. */
async function fetchHead(path, url) {
  const response = await fetch(url);
  if (!response.ok || !response.body)
    throw new Error(`the node responded with status ${response.status}`);
  const reader = response.body.getReader();
  const parts = [];
  let complete = false;
  for (let size = 0; size < MAX_READ_BYTES && !complete;) {
    const { done, value } = await reader.read();
    complete = done;
    if (value) parts.push(value);
    size += value?.length ?? 0;
  }
  reader.cancel();
  return { text: decodeText(path, await new Blob(parts).arrayBuffer(), complete), complete };
}

/**
 * Decodes bytes as text, or returns null if they are binary. A byte order mark decides the encoding,
 * which is otherwise UTF-8. In a file named like text, other bytes become replacement characters.
 */
export function decodeText(path, content, complete) {
  const mark = new Uint8Array(content).slice(0, 2).join();
  const encoding = { "255,254": "utf-16le", "254,255": "utf-16be" }[mark] ?? "utf-8";
  const fatal = !/\.([ct]sv|txt|log)$/i.test(path);
  try {
    const text = new TextDecoder(encoding, { fatal }).decode(content, { stream: !complete });
    return text.includes("\0") ? null : text;
  } catch {
    return null;
  }
}

/** Returns a table's delimiter. In many locales, spreadsheets use semicolons. */
export function detectDelimiter(path, text) {
  if (/\.tsv$/i.test(path)) return "\t";
  if (!/\.csv$/i.test(path)) return "";
  const [head] = text.split("\n", 1);
  return head.split(";").length > head.split(",").length ? ";" : ",";
}

/** Parses up to maxRows rows of delimited text. */
export function parseDelimited(text, separator, maxRows = MAX_ROWS) {
  const rows = [];
  const pattern = new RegExp(
    `(?:"((?:[^"]|"")*)"|([^${separator}\\r\\n]*))(${separator}|\\r?\\n|$)`,
    "y",
  );
  let row = [];
  while (rows.length < maxRows && (pattern.lastIndex < text.length || row.length > 0)) {
    const match = pattern.exec(text);
    if (!match) return null; // malformed
    const [, quoted, plain, end] = match;
    row.push(quoted?.replaceAll('""', '"') ?? plain);
    if (end === separator) continue;
    rows.push(row);
    row = [];
  }
  return rows;
}

/** Pretty-prints JSON, or returns the text unchanged if it is invalid. */
export function indentJSON(text) {
  try {
    return JSON.stringify(
      parse(text),
      (_, value) => (value instanceof ExactNumber ? JSON.rawJSON?.(value.text) : value),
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

function Text({ path, text, complete }) {
  const separator = detectDelimiter(path, text);
  const rows = separator && parseDelimited(text, separator);
  if (rows?.length) {
    const truncated =
      complete && (parseDelimited(text, separator, MAX_ROWS + 1)?.length ?? 0) > MAX_ROWS;
    return html`
      <${Cells} rows=${complete || rows.length === MAX_ROWS ? rows : rows.slice(0, -1)} />
      ${truncated && html`<p class="muted">Showing the first ${MAX_ROWS} rows. Download the file for the rest.</p>`}
    `;
  }
  if (/\.(md|markdown)$/i.test(path) && complete) return html`<${Markdown} text=${text} />`;
  return html`<pre>${/\.(json|ipynb)$/i.test(path) && complete ? indentJSON(text) : text}</pre>`;
}

/**
 * Previews a file. entry has its blobKey and size, and optionally a url that overrides the blob
 * URL.
 */
export function Preview({ path, entry }) {
  const { blobKey, size, url = `blobs/${blobKey}` } = entry;
  const image = IMAGE.test(path) && size <= MAX_IMAGE_BYTES;
  const isHTML = /\.html?$/i.test(path);
  const [content, setContent] = useState(null);
  useEffect(() => {
    setContent(null);
    if (image || isHTML) return undefined;
    let cancelled = false;
    fetchHead(path, url)
      .catch((error) => ({ problem: error.message }))
      .then((result) => {
        if (!cancelled) setContent(result);
      });
    return () => {
      cancelled = true;
    };
  }, [blobKey]);
  if (image) return html`<div class="preview"><img src=${url} alt=${path} /></div>`;
  if (isHTML) {
    return html`
      <iframe
        class="report"
        title=${path}
        sandbox=""
        src=${`${url}${url.includes("?") ? "&" : "?"}page`}
      ></iframe>
      <p class="muted">Scripts are disabled in the preview. Download the file to run them.</p>
    `;
  }
  if (!content) return html`<div class="preview muted">Loading…</div>`;
  const { text, complete, problem } = content;
  if (problem) {
    return html`<div class="preview problem">Could not load the file: ${problem}.</div>`;
  }
  if (text === null && IMAGE.test(path)) {
    return html`
      <div class="preview muted">Images above ${bytes(MAX_IMAGE_BYTES)} have no preview. Download the file.</div>
    `;
  }
  if (text === null) {
    return html`
      <div class="preview muted">No preview: this file is neither text nor an image.</div>
    `;
  }
  // Scripts and links in an SVG are inert inside <img>.
  if (/\.svg$/i.test(path) && complete) {
    return html`
      <div class="preview">
        <img src=${`data:image/svg+xml,${encodeURIComponent(text)}`} alt=${path} />
      </div>
    `;
  }
  return html`
    <div class="preview" tabindex="0">
      <${Text} path=${path} text=${text} complete=${complete} />
      ${
        !complete &&
        html`
          <p class="muted">Only the beginning is shown. The full size is ${bytes(Number(size))}.</p>
        `
      }
    </div>
  `;
}

const MAX_ATTACHMENTS = 4;

/** Previews the images and tables in assets, { assetId, asset }, next to a question. */
export function Attachments({ assets }) {
  const [files, setFiles] = useState([]);
  useEffect(() => {
    let cancelled = false;
    const listFiles = ({ assetId, asset }) =>
      asset.entry
        ? [asset.entry]
        : get(topic("asset", assetId)).then(
            ({ entries }) => Object.entries(entries).map(([path, entry]) => ({ ...entry, path })),
            () => [],
          );
    Promise.all(assets.filter(({ asset }) => !asset.expired).map(listFiles)).then((all) => {
      const previewable = all.flat().filter(({ path }) => isImage(path) || /\.[ct]sv$/i.test(path));
      if (!cancelled) {
        setFiles(previewable.sort((a, b) => Number(isImage(b.path)) - Number(isImage(a.path))));
      }
    });
    return () => {
      cancelled = true;
    };
  }, [assets.map(({ assetId }) => assetId).join()]);
  return (
    files.length > 0 &&
    html`
      <div class="attachments">
        <${Truncated}
          items=${files}
          limit=${MAX_ATTACHMENTS}
          noun="file"
          row=${(entry) => html`
            <figure key=${entry.blobKey}>
              <${Preview} path=${entry.path} entry=${entry} />
              <figcaption>
                <a href=${`blobs/${entry.blobKey}`} download=${entry.path.split("/").pop()}>
                  ${entry.path}
                </a>
              </figcaption>
            </figure>
          `}
        />
      </div>
    `
  );
}
