// Renders assets, with links that download their files.

import { get, topic } from "../api.js";
import { bytes, count } from "../format.js";
import { assetSummary } from "../values.js";
import { html, useState } from "../view.js";

const MAX_FILES = 200;

/** Lists the assets among a value's references. */
export function ReferencedAssets({ references = [] }) {
  const assets = references.filter((r) => r.asset).map((r) => [r.assetId, r.asset]);
  return html`<${Assets} assets=${Object.fromEntries(assets)} />`;
}

/** Lists assets, keyed by ID, with their files. */
export function Assets({ assets }) {
  return Object.entries(assets).map(
    ([id, asset]) => html`<${Asset} key=${id} id=${id} asset=${asset} />`,
  );
}

/** @param {Props<{ asset: API["AssetSummary"] }>} props */
function Asset({ id, asset }) {
  const [files, setFiles] = useState(null);
  const [problem, setProblem] = useState("");
  const load = () =>
    get(topic("asset", id)).then(
      ({ entries }) => setFiles(entries),
      (error) => setProblem(`Could not list the files: ${error.message}.`),
    );
  if (asset.expired) return html`<div class="asset muted">${assetSummary(asset)}</div>`;
  const label = asset.entry ? asset.name !== asset.entry.path && asset.name : assetSummary(asset);
  const paths = Object.keys(files ?? {}).sort();
  return html`
    <div class="asset" data-asset=${id}>
      <span title=${id}>${label}</span>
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
              .slice(0, MAX_FILES)
              .map(
                (path) => html`<li key=${path}><${File} path=${path} entry=${files[path]} /></li>`,
              )}
            ${
              paths.length > MAX_FILES &&
              html`
                <li class="muted">
                  and ${count(paths.length - MAX_FILES, "more file")}:${" "}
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

/** @param {Props<{ entry: API["AssetEntry"] }>} props */
function File({ path, entry }) {
  return html`
    <a class="inline" href=${`blobs/${entry.blobKey}`} download=${path.split("/").pop()}>${path}</a>${" "}
    <span class="muted">${bytes(Number(entry.size))}</span>
  `;
}
