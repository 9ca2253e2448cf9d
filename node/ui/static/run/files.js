// The files that the steps of a run have kept, with a preview of the selected one.

import { get, sentence, topic } from "../api.js";
import { bytes, count } from "../format.js";
import { html, useEffect, useMemo, useState } from "../view.js";
import { Preview, isImage } from "./preview.js";

const LISTED = 200; // assets, and files of each

/** The assets of a run, the newest step first: { id, step, asset }. */
export function assetsOf(steps) {
  const found = new Map();
  for (const step of [...steps.values()].sort((a, b) => b.number - a.number)) {
    for (const attempt of step.attempts) {
      for (const [id, asset] of Object.entries(attempt.assets ?? {})) {
        found.set(id, { id, step, asset });
      }
    }
  }
  return [...found.values()];
}

export function Files({ model, version, tabs }) {
  const assets = useMemo(() => assetsOf(model.steps), [model, version]);
  const [chosen, choose] = useState(null); // { path, entry }
  return html`
    <div class="timeline">
      <div class="strip">${tabs}</div>
      <div class="files">
        ${
          assets.length === 0 &&
          html`
            <p class="quiet">
              ${model.root.over ? "No step has kept a file." : "No step has kept a file yet."} Steps
              keep files with <code>asset(PATH)</code>.
            </p>
          `
        }
        ${assets.slice(0, LISTED).map(
          ({ id, step, asset }, i) => html`
            <${Asset}
              key=${id}
              id=${id}
              step=${step}
              asset=${asset}
              first=${i === 0}
              chosen=${chosen}
              choose=${choose}
            />
          `,
        )}
        ${
          assets.length > LISTED &&
          html`
            <p class="quiet">
              and ${count(assets.length - LISTED, "asset")} more, of earlier steps
            </p>
          `
        }
      </div>
    </div>
    <section class="inspector" aria-label="Selected file">
      ${
        chosen &&
        html`
          <h2>${chosen.path}</h2>
          <p class="facts quiet">
            <span>${bytes(Number(chosen.entry.size))}</span>
            <a href=${`blobs/${chosen.entry.blobKey}`} download=${chosen.path.split("/").pop()}>
              Download
            </a>
          </p>
          <${Preview} key=${chosen.entry.blobKey} ...${chosen} />
        `
      }
    </section>
  `;
}

/** One asset with its files. The first file of the first asset is selected by itself. */
function Asset({ id, step, asset, first, chosen, choose }) {
  const [files, setFiles] = useState(asset.entry && { [asset.entry.path]: asset.entry });
  const [problem, setProblem] = useState("");
  useEffect(() => {
    if (!files) {
      get(topic("asset", id)).then(
        ({ entries }) => setFiles(entries),
        (error) => setProblem(sentence(error)),
      );
    }
  }, [id]);
  const paths = Object.keys(files ?? {}).sort();
  useEffect(() => {
    const path = paths.find(isImage) ?? paths[0];
    if (first && !chosen && path) choose({ path, entry: files[path] });
  }, [files]);
  return html`
    <section>
      <h3>
        ${asset.name ?? "Files"} <span class="quiet">of ${step.name}, step ${step.number}</span>
      </h3>
      ${problem && html`<p class="problem">${problem}</p>`}
      ${paths.slice(0, LISTED).map(
        (path) => html`
          <button
            key=${path}
            class="file"
            aria-pressed=${chosen?.entry === files[path]}
            onClick=${() => choose({ path, entry: files[path] })}
          >
            <span>${path}</span>
            <span class="quiet">${bytes(Number(files[path].size))}</span>
          </button>
        `,
      )}
      ${
        paths.length > LISTED &&
        html`
          <p class="quiet">
            and ${count(paths.length - LISTED, "file")} more:${" "}
            <code>coflux assets download ${id}</code>
          </p>
        `
      }
    </section>
  `;
}
