// The Python files of a step, at the version that it ran.

import { topic } from "../api.js";
import { unavailableText, useSource, versionText } from "../code.js";
import { href, pageTitle, updateQuery } from "../router.js";
import { html, useEffect, useLayoutEffect, useRef } from "../view.js";

/** #/source/RUN/STEP?attempt=N&file=PATH */
export function Source({ workspace, parts: [run, step = "1"], query: { attempt, file } }) {
  const params = new URLSearchParams(Object.entries({ attempt, file }).filter(([, v]) => v));
  const path = topic("workspaces", workspace, "runs", run, "steps", step, "source");
  const { value, previous, problem } = useSource(`${path}?${params}`);
  const doc = value ?? previous; // keeps the list of files, and its focus, while another one loads
  useEffect(() => {
    pageTitle.value = `Source of ${run}`;
    return () => {
      pageTitle.value = "";
    };
  }, [run]);
  return html`
    <div class="page source">
      <div class="top">
        <h1>Source of ${doc?.target ?? `step ${step}`}</h1>
        <a class="button" href=${href("run", [run])}>Back to the run</a>
      </div>
      ${problem && html`<p class="muted" role="alert">${problem}</p>`}
      ${doc && html`<p>${unavailableText("This step", doc.code) || versionText(doc.code)}</p>`}
      ${
        doc?.files &&
        html`
          <label>
            File${" "}
            <select value=${file ?? doc.file ?? ""} onChange=${(event) => updateQuery({ file: event.target.value })}>
              ${!doc.file && html`<option value="">Choose a file</option>`}
              ${doc.files.map((name) => html`<option key=${name} value=${name}>${name}</option>`)}
            </select>
          </label>
        `
      }
      ${!value && !problem && html`<p class="muted">Loading…</p>`}
      ${value?.code.status === "stored" && html`<${File} ...${value} />`}
    </div>
  `;
}

/** @param {API["StepSource"]} props */
function File({ module, file, text = "", tooLarge, line }) {
  const marked = useRef(null);
  useLayoutEffect(() => marked.current?.scrollIntoView({ block: "center" }), [file, line]);
  if (!file)
    return html`<p class="muted">This version has no .py file for the module ${module}.</p>`;
  if (tooLarge)
    return html`<p class="muted">This file is too large to show: the limit is 512 KiB.</p>`;
  if (!text) return html`<p class="muted">This file is empty.</p>`;
  // A few text nodes render much faster than an element for each line.
  const lines = text.replace(/\r?\n$/, "").split(/\r?\n/);
  const join = (part) => part.map((l) => `${l}\n`).join("");
  const code = line
    ? [
        join(lines.slice(0, line - 1)),
        html`<mark ref=${marked}>${lines[line - 1]}</mark>`,
        `\n${join(lines.slice(line))}`,
      ]
    : [join(lines)];
  return html`
    <div class="listing" tabindex="0" role="region" aria-label=${file}>
      <pre class="line-numbers" aria-hidden="true">${lines.map((_, i) => i + 1).join("\n")}</pre>
      <pre>${code[0]}${code[1]}${code[2]}</pre>
    </div>
  `;
}
