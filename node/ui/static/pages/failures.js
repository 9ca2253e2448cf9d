// Groups similar failed runs into one row.

import { now } from "../connection.js";
import { isoDate, timeAgo, timestamp } from "../format.js";
import { stripColors } from "../log/ansi.js";
import { html, useState } from "../view.js";

const MIN_GROUP_SIZE = 3;

/**
 * Returns the grouping key of a failure: its workflow, task and error type. Messages are ignored,
 * because they contain numbers and names.
 * @param {API["RunSummary"]} run
 */
function failureSignature(run) {
  const type = run.error?.match(/^([\w.]+)(:|$)/)?.[1] ?? run.error ?? run.status;
  return { key: `${run.module}/${run.target} ${type} ${run.call?.split("(")[0] ?? ""}`, type };
}

/**
 * Groups runs into { key, runs }, newest first. A group is placed at its newest run.
 * @param {API["RunSummary"][]} runs
 */
export function groupFailures(runs) {
  const groups = new Map();
  for (const run of runs) {
    const { key, type } = failureSignature(run);
    if (!groups.has(key)) groups.set(key, { key, type, runs: [] });
    groups.get(key).runs.push(run);
  }
  return [...groups.values()]
    .flatMap((group) =>
      group.runs.length >= MIN_GROUP_SIZE
        ? [group]
        : group.runs.map((run) => ({ key: run.runId, runs: [run] })),
    )
    .sort((a, b) => b.runs[0].createdAt - a.runs[0].createdAt);
}

/** Lists grouped failures. more is true if the list is truncated. row renders a single run. */
export function Failures({ runs, more, selected, onSelect, row }) {
  return groupFailures(runs).map((group) =>
    group.runs.length === 1
      ? row(group.runs[0])
      : html`
        <${FailureGroup}
          key=${group.key}
          ...${group}
          more=${more}
          selected=${selected}
          onSelect=${onSelect}
          row=${row}
        />
      `,
  );
}

/** @param {Props<{ runs: API["RunSummary"][] }>} props */
function FailureGroup({ type, runs, more, selected, onSelect, row }) {
  const [open, setOpen] = useState(false);
  const [newest, oldest] = [runs[0], runs.at(-1)];
  const allSelected = runs.every((run) => selected.has(run.runId));
  const messages = new Set(runs.map((run) => run.error));
  return html`
    <div class=${allSelected ? "row is-selected" : "row"} role="listitem">
      <input
        type="checkbox"
        aria-label=${`Select ${runs.length} runs of ${newest.target}`}
        checked=${allSelected}
        onChange=${() => onSelect(runs, !allSelected)}
      />
      <button class="failure-group" aria-expanded=${open} onClick=${() => setOpen(!open)}>
        <span class="run-name">
          <i class="state failed" role="img" aria-label="failed"></i>
          <b>${newest.target}</b>${" "}
          <span class="muted">
            ${runs.length}${more ? "+" : ""} runs since ${isoDate(oldest.createdAt)}
          </span>
        </span>
        <span class="run-detail bad">
          ${stripColors((messages.size === 1 ? newest.error : type) ?? "")}
          ${newest.call && html` <span class="muted">in ${newest.call.split("(")[0]}</span>`}
        </span>
        <span class="duration muted">${open ? "Hide" : "Show all"}</span>
        <time class="muted" title=${`most recent: ${timestamp(newest.createdAt)}`}>
          ${timeAgo(now.value - newest.createdAt)}
        </time>
      </button>
    </div>
    ${open && runs.map(row)}
  `;
}
