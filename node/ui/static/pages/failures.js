// Failed runs that are alike, as one row.

import { now } from "../connection.js";
import { ago, clock } from "../format.js";
import { html, useState } from "../view.js";

const DAY = new Intl.DateTimeFormat([], { month: "short", day: "numeric" });
const ALIKE = 3; // so many become a row of their own

/** What a failure has in common with others: the workflow, the task, and the type of the error. The type alone, as messages have numbers and names in them. */
function kindOf(run) {
  const type = run.error?.match(/^([\w.]+)(:|$)/)?.[1] ?? run.error ?? run.status;
  return { key: `${run.module}/${run.target} ${type} ${run.call?.split("(")[0] ?? ""}`, type };
}

/** The runs in their order, each as { key, runs }. Those that are alike stand where the newest of them is. */
export function grouped(runs) {
  const kinds = new Map();
  for (const run of runs) {
    const { key, type } = kindOf(run);
    if (!kinds.has(key)) kinds.set(key, { key, type, runs: [] });
    kinds.get(key).runs.push(run);
  }
  return [...kinds.values()]
    .flatMap((kind) =>
      kind.runs.length >= ALIKE
        ? [kind]
        : kind.runs.map((run) => ({ key: run.runId, runs: [run] })),
    )
    .sort((a, b) => b.runs[0].createdAt - a.runs[0].createdAt);
}

/** more says that the list has an end, behind which there may be others. row draws a single run. */
export function Failures({ runs, more, selected, choose, row }) {
  return grouped(runs).map((kind) =>
    kind.runs.length === 1
      ? row(kind.runs[0])
      : html`
        <${Alike}
          key=${kind.key}
          ...${kind}
          more=${more}
          selected=${selected}
          choose=${choose}
          row=${row}
        />
      `,
  );
}

function Alike({ type, runs, more, selected, choose, row }) {
  const [open, setOpen] = useState(false);
  const [newest, oldest] = [runs[0], runs.at(-1)];
  const all = runs.every((run) => selected.has(run.runId));
  const messages = new Set(runs.map((run) => run.error));
  return html`
    <div class=${all ? "row chosen" : "row"} role="listitem">
      <input
        type="checkbox"
        aria-label=${`Select ${runs.length} runs of ${newest.target}`}
        checked=${all}
        onChange=${() => choose(runs, !all)}
      />
      <button class="alike" aria-expanded=${open} onClick=${() => setOpen(!open)}>
        <span class="what">
          <i class="state failed" role="img" aria-label="failed"></i>
          <b>${newest.target}</b>${" "}
          <span class="quiet">
            ${runs.length}${more ? " or more" : ""} × since ${DAY.format(oldest.createdAt)}
          </span>
        </span>
        <span class="why bad">
          ${messages.size === 1 ? newest.error : type}
          ${newest.call && html` <span class="quiet">in ${newest.call.split("(")[0]}</span>`}
        </span>
        <span class="took quiet">${open ? "Hide" : "Show all"}</span>
        <time class="quiet" title=${`the newest ${clock(newest.createdAt)}`}>
          ${ago(now.value - newest.createdAt)}
        </time>
      </button>
    </div>
    ${open && runs.map(row)}
  `;
}
