// Explains the selected periods.

import { count, timestamp } from "../format.js";
import { href } from "../router.js";
import { html } from "../view.js";
import { Mark, PROBLEMS } from "./status.js";

export const MAX_EXPLAINED = 8;

/** @param {Props<{ period: API["Period"] }>} props */
function Explanation({ period }) {
  const { label, status, why, runId, runDeleted, runningRunId, endedAt, version, commit } = period;
  const runLink = (id, text) => html`<a class="inline" href=${href("run", [id])}>${text} ${id}</a>`;
  const changes = new Set(period.causes?.map((cause) => cause.runId).filter(Boolean));
  const facts = [
    runningRunId && runLink(runningRunId, "current run"),
    runId && (runDeleted ? `run ${runId} (deleted)` : runLink(runId, "run")),
    endedAt && `finished ${timestamp(endedAt)}`,
    version && `version ${version}`,
    commit && `commit ${commit.slice(0, 7)}${commit.endsWith("+") ? " with changes" : ""}`,
    ...[...changes].slice(0, 2).map((id) => runLink(id, "changed by")),
  ].filter(Boolean);
  return html`
    <li>
      <${Mark} status=${status} />
      <div>
        <p><b>${label || "no arguments"}</b> ${status}</p>
        ${why && html`<p>${why}</p>`}
        <p class="muted period-facts">${facts.map((fact, i) => html`<span key=${i}>${fact}</span>`)}</p>
      </div>
    </li>
  `;
}

/**
 * Lists the first of total selected periods, problems first. children are the actions.
 * @param {Props<{ periods: API["Period"][] }>} props
 */
export function Details({ title, periods, total, children }) {
  const rank = (period) => Number(!PROBLEMS.includes(period.status));
  const shown = (periods ?? []).toSorted((a, b) => rank(a) - rank(b)).slice(0, MAX_EXPLAINED);
  return html`
    <div class="card period-details">
      <header>
        <h3>${title}</h3>
        ${children}
      </header>
      <ul aria-live="polite">
        ${shown.map((period) => html`<${Explanation} key=${period.workflow + period.id} period=${period} />`)}
      </ul>
      ${periods?.length === 0 && html`<p class="muted">No period: nothing has run or was due.</p>`}
      ${
        total > shown.length &&
        html`<p class="muted">Showing ${shown.length} of ${count(total, "period")}, problems first. Select fewer to see the others.</p>`
      }
    </div>
  `;
}
