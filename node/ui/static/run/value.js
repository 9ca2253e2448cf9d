// Recorded values, outcomes and files on the page.

import { get, parse, topic } from "../api.js";
import { Copy } from "../copy.js";
import { href } from "../router.js";
import { bytes, count } from "../format.js";
import { streamsIn, summary, traceback } from "../values.js";
import { html, useEffect, useState } from "../view.js";
import { Data } from "./data.js";

const LOADABLE = 1 << 20;
const LISTED = 200;
const LINKED = 10; // streams of one value
const IMAGE = /\.(png|jpe?g|gif|webp)$/i;

/** A Value of the interface. One that is a blob is loaded when it is asked for, or at once if it is what people came for. */
export function Value({ value: v, wanted }) {
  const [loaded, setLoaded] = useState(null);
  const load = async () => {
    try {
      const response = await fetch(`blobs/${v.key}`);
      if (!response.ok) throw new Error(`status ${response.status}`);
      setLoaded(html`<${Data} data=${parse(await response.text())} references=${v.references} />`);
    } catch {
      setLoaded(html`<p class="problem">The value cannot be fetched now.</p>`);
    }
  };
  useEffect(() => {
    if (wanted && v?.key && v.size <= LOADABLE) load();
  }, [wanted, v?.key]);
  if (!v) return html`<pre>None</pre>`;
  if (v.type !== "blob") {
    return html`
      <${Data} data=${v.data} references=${v.references} />
      ${streamsIn(v.data)
        .slice(0, LINKED)
        .map((id) => html`<${StreamLink} key=${id} id=${id} />`)}
    `;
  }
  if (loaded) return loaded;
  return html`
    <p class="blob quiet">
      ${bytes(v.size)} ${v.size <= LOADABLE && html`<button onClick=${load}>Show</button>`}${" "}
      <a href=${`blobs/${v.key}`} download=${`${v.key}.json`}>Download</a>
    </p>
  `;
}

/** Leads to a stream, which may be of another run. */
export function StreamLink({ id, children }) {
  return html`
    <p>
      <a href=${href("run", [id.split(":")[0]], { tab: "streams", stream: id })}>Stream ${id}</a>
      ${children}
    </p>
  `;
}

/** The images among the assets that a value refers to. */
export function Images({ value }) {
  const images = (value?.references ?? [])
    .map((r) => r.asset?.entry)
    .filter((entry) => entry && IMAGE.test(entry.path));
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

/** An error: what it says, and where it was raised, the innermost line first. The lines of libraries are folded. */
export function Failure({ error }) {
  const parts = [];
  for (const f of error.frames.toReversed()) {
    const library = Boolean(f.file) && LIBRARY.test(f.file);
    if (!library || !parts.at(-1)?.library) parts.push({ library, frames: [] });
    parts.at(-1).frames.push(f);
  }
  return html`
    <div class="failure">
      <pre class="bad">${errorText(error)}</pre>
      ${parts.map(({ library, frames }, i) =>
        library && parts.length > 1
          ? html`
            <details key=${i}>
              <summary class="quiet">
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

// Files of installed packages, of Python's own library, and of extensions in C, whose paths are relative.
const LIBRARY = /\/(site|dist)-packages\/|\/lib\/python3[.\d]*\/|^[^/]/;

function Frame({ file, line, name, code }) {
  if (!file) return html`<pre class="quiet">${name ?? code}</pre>`;
  return html`
    <pre title=${file}>
      <span class="quiet">${shortFile(file)}:${line}${name && ` in ${name}`}</span>
      ${code && `\n  ${code}`}
    </pre>
  `;
}

/** The last line of a traceback. An error that no exception has caused is its message alone. */
export function errorText({ type, message }) {
  return type === "internal" && message
    ? message
    : `${type.replace(/^builtins\./, "")}${message ? `: ${message}` : ""}`;
}

export function shortFile(file) {
  return file.split("/").slice(-2).join("/");
}

/** Assets by id, with their files. */
export function Assets({ assets }) {
  return Object.entries(assets).map(
    ([id, asset]) => html`<${Asset} key=${id} id=${id} asset=${asset} />`,
  );
}

function Asset({ id, asset }) {
  const [files, setFiles] = useState(null);
  const [problem, setProblem] = useState("");
  const load = () =>
    get(topic("asset", id)).then(
      ({ entries }) => setFiles(entries),
      (error) => setProblem(`The files cannot be listed now: ${error.message}.`),
    );
  const paths = Object.keys(files ?? {}).sort();
  return html`
    <div class="asset" data-asset=${id}>
      <span title=${id}>${summary(asset)}</span>
      ${
        asset.entry
          ? html` <${File} path=${asset.entry.path} entry=${asset.entry} />`
          : !files && html` <button onClick=${load}>Show files</button>`
      }
      ${problem && html`<p class="problem">${problem}</p>`}
      ${
        files &&
        html`
          <ul>
            ${paths
              .slice(0, LISTED)
              .map(
                (path) => html`<li key=${path}><${File} path=${path} entry=${files[path]} /></li>`,
              )}
            ${
              paths.length > LISTED &&
              html`
                <li class="quiet">
                  and ${count(paths.length - LISTED, "file")} more:${" "}
                  <code>coflux assets download ${id}</code>
                </li>
              `
            }
          </ul>
        `
      }
    </div>
  `;
}

function File({ path, entry }) {
  return html`
    <a href=${`blobs/${entry.blobKey}`} download=${path.split("/").pop()}>${path}</a>${" "}
    <span class="quiet">${bytes(Number(entry.size))}</span>
  `;
}
