// What changed in the code between two runs.

import { topic } from "../api.js";
import { unavailableText, useSource, versionText } from "../code.js";
import { count } from "../format.js";
import { html, useState } from "../view.js";

const OPEN_FILES = 5;
const MAX_OPEN_LENGTH = 20_000;

/** before and after are run IDs. */
export function CodeChanges({ workspace, before, after }) {
  const path = topic("workspaces", workspace, "runs", after, "code_changes");
  const { value, problem } = useSource(`${path}?${new URLSearchParams({ beforeRunId: before })}`);
  return html`
    <h2>Code changes</h2>
    ${!value && html`<p class="muted">${problem ?? "Loading…"}</p>`}
    ${value?.changes.map((change, i) => html`<${Change} key=${`${before} ${after} ${i}`} ...${change} />`)}
    ${value?.moreChanges && html`<p class="muted">Showing ${value.changes.length} of ${value.changes.length + value.moreChanges} deployments. For the others, open the source of their steps.</p>`}
  `;
}

/** @param {API["CodeChange"]} props */
function Change({ before, after, same, mixed, files = [], moreFiles, otherFiles, environment }) {
  const unavailable = [
    unavailableText("The other run", before),
    unavailableText("This run", after),
  ];
  const notes = [
    mixed && "One of the runs used several versions. This comparison uses the last one.",
    environment && "The packages or the Python version have changed.",
    otherFiles && `${count(otherFiles, "other file")} changed. Only .py files are shown.`,
    moreFiles && `${count(moreFiles, "more Python file")} changed.`,
  ];
  let summary;
  if (same) {
    summary = [
      `Both runs used the same code: ${after.version ? versionText(after) : `a version of ${after.deployment} that is no longer stored`}.`,
    ];
  } else if (!unavailable.some(Boolean)) {
    summary = [
      `${count(files.length + (moreFiles ?? 0), "Python file")} changed from ${versionText(before)} to ${versionText(after)}.`,
    ];
  } else if (before.status === after.status && before.deployment === after.deployment) {
    summary = [unavailableText("Each run", after)];
  } else {
    summary = unavailable;
  }
  return html`
    ${summary.filter(Boolean).map((text) => html`<p key=${text}>${text}</p>`)}
    ${notes.filter(Boolean).map((text) => html`<p key=${text} class="muted">${text}</p>`)}
    ${files.map((file, i) => html`<${FileDiff} key=${file.path} ...${file} index=${i} />`)}
  `;
}

/** @param {API["FileDiff"] & { index: number }} props */
function FileDiff({ path, change, diff = "", tooLarge, index }) {
  const [open, setOpen] = useState(index < OPEN_FILES && diff.length <= MAX_OPEN_LENGTH);
  const kind = (line) => ({ "+": "added", "-": "removed", "@": "hunk" })[line[0]] ?? "";
  return html`
    <details class="file-diff" open=${open} onToggle=${(event) => setOpen(event.target.open)}>
      <summary><code>${path}</code> <span class="muted">${change}</span></summary>
      ${!diff && html`<p class="muted">${tooLarge ? "This change is too large to show." : "This file is empty."}</p>`}
      ${
        open &&
        diff &&
        html`
          <div class="listing" tabindex="0" role="region" aria-label=${`Changes to ${path}`}>
            <pre>${diff
              .replace(/\r?\n$/, "")
              .split(/\r?\n/)
              .map((line) => html`<span class=${kind(line)}>${line}</span>`)}</pre>
          </div>
        `
      }
    </details>
  `;
}
