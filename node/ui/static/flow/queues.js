// The runs of a workspace or a workflow, grouped by queue. Selecting one filters the charts.

import { count } from "../format.js";
import { href, updateQuery } from "../router.js";
import { html } from "../view.js";

/** Returns the search for the runs of a queue. */
export const queueSearch = (name) =>
  /\s/.test(name) ? `label:"queue=${name}"` : `label:queue=${name}`;

/** @param {Props<{ flow: API["Flow"] }>} props */
export function Queues({ flow: { queues = [], queueCount = 0 }, workflow, selected }) {
  if (queues.length === 0) return null;
  const scope = workflow ? ` workflow:${workflow}` : "";
  const runs = (name, status, n) =>
    html`<a href=${href("runs", [], { q: `${status} ${queueSearch(name)}${scope}` })}>${n.toLocaleString("en")} ${status}</a>`;
  return html`
    <ul class="card flow-queues" aria-label="Queues">
      ${[...queues]
        .sort((a, b) => a.name.localeCompare(b.name))
        .map(
          ({ name, limit, queued, running, completed, openFailures }) => html`
            <li key=${name}>
              <span>
                <button class="chip" title="Chart only this queue" aria-pressed=${name === selected} onClick=${() => updateQuery({ queue: name === selected ? "" : name })}>
                  Queue ${name}
                </button>${" "}
                ${limit !== undefined && html`<span class="muted">limit ${limit}</span>`}
              </span>
              ${runs(name, "queued", queued)} ${runs(name, "running", running)} ${runs(name, "completed", completed)}
              <a class=${openFailures ? "bad" : "muted"} href=${href("failures", [], { queue: name, ...(workflow && { workflow }) })}>
                ${count(openFailures, "open failure")}
              </a>
            </li>
          `,
        )}
    </ul>
    ${queueCount > queues.length && html`<p class="muted">The busiest ${queues.length} of ${count(queueCount, "queue")}. For another, search the runs for label:queue=NAME.</p>`}
  `;
}
