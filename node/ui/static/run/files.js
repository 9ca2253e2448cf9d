// The files that a run's steps saved, with a preview of the selected one.

import { errorMessage, get, topic } from "../api.js";
import { bytes, count } from "../format.js";
import { Truncated } from "../truncated.js";
import { html, useEffect, useMemo, useState } from "../view.js";
import { Preview, isImage } from "./preview.js";

const MAX_LISTED = 200; // assets, and files per asset

/** Returns a run's assets as { id, step, asset }, newest step first. */
export function listAssets(steps) {
  const assets = new Map();
  for (const step of [...steps.values()].sort((a, b) => b.number - a.number)) {
    for (const attempt of step.attempts) {
      for (const [id, asset] of Object.entries(attempt.assets ?? {})) {
        assets.set(id, { id, step, asset });
      }
    }
  }
  return [...assets.values()];
}

export function Files({ model, version, tabs }) {
  const assets = useMemo(() => listAssets(model.steps), [model, version]);
  const firstKept = assets.findIndex(({ asset }) => !asset.expired);
  const [selected, onSelect] = useState(null); // { path, entry }
  return html`
    <div class="timeline">
      <div class="strip">${tabs}</div>
      <div class="files">
        ${
          assets.length === 0 &&
          html`
            <p class="muted">
              ${model.root.finished ? "No step has saved a file." : "No step has saved a file yet."}${" "}
              Steps save files with <code>asset(PATH)</code>.
            </p>
          `
        }
        <${Truncated}
          items=${assets}
          limit=${MAX_LISTED}
          noun="asset"
          row=${({ id, step, asset }, i) => html`
            <${Asset}
              key=${id}
              id=${id}
              step=${step}
              asset=${asset}
              first=${i === firstKept}
              selected=${selected}
              onSelect=${onSelect}
            />
          `}
        />
      </div>
    </div>
    <section class="inspector" aria-label="Selected file">
      ${
        selected &&
        html`
          <h2>${selected.path}</h2>
          <p class="metadata muted">
            <span>${bytes(Number(selected.entry.size))}</span>
            <a href=${`blobs/${selected.entry.blobKey}`} download=${selected.path.split("/").pop()}>
              Download
            </a>
          </p>
          <${Preview} key=${selected.entry.blobKey} ...${selected} />
        `
      }
    </section>
  `;
}

/** An asset and its files. A file of the first asset is selected automatically. */
function Asset({ id, step, asset, first, selected, onSelect }) {
  const [files, setFiles] = useState(asset.entry && { [asset.entry.path]: asset.entry });
  const [problem, setProblem] = useState("");
  useEffect(() => {
    if (!files && !asset.expired) {
      get(topic("asset", id)).then(
        ({ entries }) => setFiles(entries),
        (error) => setProblem(errorMessage(error)),
      );
    }
  }, [id]);
  const paths = Object.keys(files ?? {}).sort();
  useEffect(() => {
    const path = paths.find(isImage) ?? paths[0];
    if (first && !selected && path) onSelect({ path, entry: files[path] });
  }, [files]);
  return html`
    <section>
      <h3>
        ${asset.name ?? "Files"} <span class="muted">from ${step.name}, step ${step.number}</span>
      </h3>
      ${asset.expired && html`<p class="muted">These files have expired.</p>`}
      ${problem && html`<p class="problem">${problem}</p>`}
      ${paths.slice(0, MAX_LISTED).map(
        (path) => html`
          <button
            key=${path}
            class="file"
            aria-pressed=${selected?.entry === files[path]}
            onClick=${() => onSelect({ path, entry: files[path] })}
          >
            <span>${path}</span>
            <span class="muted">${bytes(Number(files[path].size))}</span>
          </button>
        `,
      )}
      ${
        paths.length > MAX_LISTED &&
        html`
          <p class="muted">
            and ${count(paths.length - MAX_LISTED, "more file")}:${" "}
            <code>coflux assets download ${id}</code>
          </p>
        `
      }
    </section>
  `;
}
