// The full-page log of a run. Its filters are stored in the URL, so that it can be shared.

import { Log } from "../log/log.js";
import { href, pageTitle, updateQuery } from "../router.js";
import { useRun } from "../run/use-run.js";
import { html, useEffect } from "../view.js";

export function LogPage({ workspace, parts: [run], query }) {
  const { model, changed, problem } = useRun(workspace, run);
  const version = changed.value; // subscribes to model changes
  const step = model.root;
  useEffect(() => {
    pageTitle.value = step ? `${step.name} · output` : "";
    return () => {
      pageTitle.value = "";
    };
  }, [step?.name]);
  if (problem) {
    return html`<div class="page"><h1>${run}</h1><p class="problem">${problem}</p></div>`;
  }
  const error = model.complete && model.cause?.step.last.error;
  const { q, level, steps, line } = query;
  return html`
    <div class="log-page">
      <header>
        <p class="crumbs">
          <a href=${href("runs")}>Runs</a> / <a href=${href("run", [run])}>${step?.name ?? run}</a>
        </p>
        <h1>
          ${step && html`<i class=${`state ${step.state}`} title=${step.state}></i>`}
          ${step?.name ?? "…"}<code>${run}</code>
        </h1>
        ${
          error &&
          html`
            <p class="failure">
              <a class="bad" href=${href("run", [run])}>
                ${error.type.split(".").pop()}: ${error.message}
              </a>
            </p>
          `
        }
      </header>
      <${Log}
        run=${run}
        model=${model}
        version=${version}
        view=${{ q, level, steps: steps ?? "", line }}
        onViewChange=${updateQuery}
      />
    </div>
  `;
}
