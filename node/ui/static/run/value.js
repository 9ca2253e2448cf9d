// Renders recorded values and errors.

import { parse } from "../api.js";
import { Copy } from "../copy.js";
import { bytes, count } from "../format.js";
import { stripColors } from "../log/ansi.js";
import { href } from "../router.js";
import { Truncated } from "../truncated.js";
import { findStreams, isExpired, traceback } from "../values.js";
import { html, useEffect, useState } from "../view.js";
import { ReferencedAssets } from "./assets.js";
import { Data } from "./data.js";

const MAX_LOAD_BYTES = 1 << 20;
const MAX_STREAM_LINKS = 10; // per value
const IMAGE = /\.(png|jpe?g|gif|webp)$/i;

/**
 * Renders a Value from the API. A blob is loaded on demand, or immediately if eager is set.
 * @param {Props<{ value: API["Value"] }>} props
 */
export function Value({ value: v, eager }) {
  const [loaded, setLoaded] = useState(null);
  const assets = html`<${ReferencedAssets} references=${v?.references} />`;
  const load = async () => {
    try {
      const response = await fetch(`blobs/${v.key}`);
      if (!response.ok) throw new Error(`status ${response.status}`);
      setLoaded(html`<${Data} data=${parse(await response.text())} references=${v.references} />`);
    } catch {
      setLoaded(html`<p class="problem">Could not load the value.</p>${assets}`);
    }
  };
  useEffect(() => {
    if (eager && v?.key && !isExpired(v) && (v.size ?? 0) <= MAX_LOAD_BYTES) load();
  }, [eager, v?.key]);
  if (!v) return html`<pre>None</pre>`;
  if (isExpired(v)) {
    return html`
      ${v.data ? html`<${Data} data=${v.data} references=${v.references} />` : assets}
      <p class="muted">${v.data ? "The full value has expired." : "This value has expired."}</p>
    `;
  }
  if (v.type !== "blob") {
    return html`
      <${Data} data=${v.data} references=${v.references} />
      <${Truncated}
        items=${findStreams(v.data)}
        limit=${MAX_STREAM_LINKS}
        noun="stream"
        row=${(id) => html`<${StreamLink} key=${id} id=${id} />`}
      />
    `;
  }
  if (loaded) return loaded;
  return html`
    <p class="blob muted">
      ${bytes(v.size)} ${(v.size ?? 0) <= MAX_LOAD_BYTES && html`<button onClick=${load}>Show</button>`}${" "}
      <a class="inline" href=${`blobs/${v.key}`} download=${`${v.key}.json`}>Download</a>
    </p>
    ${assets}
  `;
}

/** Links to a stream, which may belong to another run. */
export function StreamLink({ id, children }) {
  return html`
    <p>
      <a href=${href("run", [id.split(":")[0]], { tab: "streams", stream: id })}>Stream ${id}</a>
      ${children}
    </p>
  `;
}

/**
 * Displays the images among the assets that a value references.
 * @param {Props<{ value: API["Value"] }>} props
 */
export function Images({ value }) {
  const images = (value?.references ?? [])
    .flatMap((r) => ("asset" in r && r.asset?.entry) || [])
    .filter((entry) => IMAGE.test(entry.path));
  return images.map(
    (entry) => html`
      <a
        key=${entry.blobKey}
        class="image"
        href=${`blobs/${entry.blobKey}`}
        download=${entry.path.split("/").pop()}
      >
        <img src=${`blobs/${entry.blobKey}`} alt=${entry.path} />
      </a>
    `,
  );
}

/**
 * An error's message and stack, innermost frame first. Library frames are collapsed.
 * @param {Props<{ error: API["Failure"] }>} props
 */
export function Failure({ error }) {
  /** @type {{ library: boolean, frames: API["Frame"][] }[]} */
  const parts = [];
  for (const f of error.frames.toReversed()) {
    const library = Boolean(f.file) && LIBRARY.test(f.file);
    if (!library || !parts.at(-1)?.library) parts.push({ library, frames: [] });
    parts.at(-1)?.frames.push(f);
  }
  return html`
    <div class="failure">
      <pre class="bad">${errorText(error)}</pre>
      ${parts.map(({ library, frames }, i) =>
        library && parts.length > 1
          ? html`
            <details key=${i}>
              <summary class="muted">
                ${count(frames.length, "line")} in ${shortFile(frames[0].file)}
              </summary>
              ${frames.map((f, n) => html`<${Frame} key=${n} ...${f} />`)}
            </details>
          `
          : frames.map((f, n) => html`<${Frame} key=${`${i}.${n}`} ...${f} />`),
      )}
      <${Copy} text=${traceback(error)}>Copy traceback<//>
    </div>
  `;
}

// Matches installed packages, the standard library, and C extensions, whose paths are relative.
const LIBRARY = /\/(site|dist)-packages\/|\/lib\/python3[.\d]*\/|^[^/]/;

/** @param {API["Frame"]} props */
function Frame({ file, line, name, code }) {
  if (!file) return html`<pre class="muted">${name ?? code}</pre>`;
  return html`
    <pre title=${file}>
      <span class="muted">${shortFile(file)}:${line}${name && ` in ${name}`}</span>
      ${code && `\n  ${code}`}
    </pre>
  `;
}

/** Returns the last line of a traceback, or only the message if no exception caused the error. */
export function errorText({ type, message }) {
  const text = stripColors(message ?? "");
  return type === "internal" && text
    ? text
    : `${type.replace(/^(builtins|coflux\._[\w.]+)\./, "")}${text ? `: ${text}` : ""}`;
}

export function shortFile(file) {
  return file.split("/").slice(-2).join("/");
}
