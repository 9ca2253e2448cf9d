// The number of runs that match the filter, and the actions on all of them.

import { BulkButton } from "../bulk/button.js";
import { toParams } from "../filter.js";
import { count } from "../format.js";
import { html } from "../view.js";

const FAILED = ["failed", "abandoned"];
const ACTIVE = ["queued", "running", "waiting"];
const BUTTONS = [
  { action: "retry", label: "Retry all", states: FAILED },
  { action: "dismiss", label: "Dismiss all", states: FAILED },
  { action: "cancel", label: "Cancel all", states: ACTIVE },
  { action: "move", label: "Move to current code", states: ACTIVE },
];

/** Returns the actions that fit a filter, each with the filter narrowed to the states it changes. */
export function matchingActions(filter) {
  if (filter.statuses.join() === "retrying") {
    return [
      { action: "retry", label: "Retry all now", filter: toParams(filter) },
      { action: "cancel", label: "Cancel all", filter: toParams(filter) },
    ];
  }
  return BUTTONS.flatMap(({ action, label, states }) => {
    if (filter.failure === "unhandled" && action !== "dismiss") return [];
    if (filter.failure) return states === FAILED ? { action, label, filter: toParams(filter) } : [];
    if (states === FAILED && filter.statuses.length === 0) {
      return {
        action,
        label: `${label} open failures`,
        filter: toParams({ ...filter, failure: "open" }),
      };
    }
    const statuses = filter.statuses.length
      ? filter.statuses.filter((s) => states.includes(s === "backlog" ? "queued" : s))
      : states;
    if (statuses.length === 0) return [];
    const isNarrower = statuses.length !== filter.statuses.length && action !== "move";
    return {
      action,
      label: isNarrower ? `${label} ${states === FAILED ? "failed" : "unfinished"}` : label,
      filter: toParams({ ...filter, statuses }),
    };
  });
}

/** query is the text of the filter. total is undefined until the runs have been counted. */
export function MatchingRuns({ workspace, query, filter, total, hasActions }) {
  return html`
    <div class="matching">
      <p>
        ${total !== undefined && html`<b>${count(total, "run")}</b>${query && (total === 1 ? " matches" : " match")}`}
      </p>
      ${
        hasActions &&
        matchingActions(filter).map(
          ({ label, ...change }) => html`
            <${BulkButton}
              key=${change.action}
              workspace=${workspace}
              subject=${query ? `Filter: ${query}` : "All workflows"}
              ...${change}
            >
              ${label}
            <//>
          `,
        )
      }
    </div>
  `;
}
