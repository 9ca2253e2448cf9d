// The flow of work in a workspace or a workflow: finished runs, retries, backlog and waiting time.

import { withQuery } from "../api.js";
import { now } from "../connection.js";
import { count, duration, interval, timestamp } from "../format.js";
import { useLive } from "../live.js";
import { href, route } from "../router.js";
import { html, useState } from "../view.js";
import { FlowChart } from "./chart.js";
import { PERIODS, PeriodChips, stepText, sum, usePeriod } from "./period.js";
import { Queues, queueSearch } from "./queues.js";

const number = (n) => n.toLocaleString("en");

/**
 * Says when the backlog will be done. retrying counts the runs between attempts, which it omits.
 * @param {API["Flow"]} flow
 */
export function forecast({ queued, doneAt, startsPerMinute }, time, retrying = 0) {
  if (!queued)
    return retrying ? `Not counting ${count(retrying, "retrying run")}` : "Nothing is queued";
  if (!startsPerMinute) return "Too few runs are starting for an estimate";
  const rate = `${startsPerMinute.toLocaleString("en", { maximumSignificantDigits: 3 })} starts/min`;
  if (!doneAt) return `Not shrinking, at ${rate}`;
  const minutes = Math.round((doneAt - time) / 60_000);
  return `Done in ${minutes < 1 ? "under a minute" : `about ${interval(minutes * 60_000)}`}, at ${rate}`;
}

export function Flow({ workspace, workflow }) {
  const { queue } = route.value.query;
  const scope = { ...(workflow && { workflow }), ...(queue && { queue }) };
  const {
    period,
    value: flow,
    problem,
  } = usePeriod((period) => withQuery("/api/flow", { workspaceId: workspace, period, ...scope }));
  const failures = useLive(withQuery("/api/failures", { workspaceId: workspace, ...scope }), 5000);
  return html`
    <section class="work-flow" aria-label="Flow of work">
      <header>
        <h2>Flow of work${queue && ` in the queue ${queue}`}</h2>
        <${PeriodChips} period=${period} />
      </header>
      ${problem && html`<p class="problem">${problem}</p>`}
      ${flow?.archiveError && html`<p class="problem">Some runs may be missing: ${flow.archiveError}</p>`}
      ${flow && html`<${Charts} key=${period} flow=${flow} period=${period} retrying=${failures.value?.retryingTotal} ...${scope} />`}
      ${flow && html`<${Queues} flow=${flow} workflow=${workflow} selected=${queue} />`}
    </section>
  `;
}

/**
 * The figures above the charts show the interval under the pointer, or else a summary.
 * @param {Props<{ flow: API["Flow"] }>} props
 */
function Charts({ flow, period, retrying, workflow, queue }) {
  const { stepMs, completed, failed, backlog, waitMs, queued, deploys } = flow;
  const retried = flow.retried ?? [];
  const [hovered, setHovered] = useState(null);
  const range = (i) => stepText(flow, i);
  const pick = (values, summary) => (hovered === null ? summary : values[hovered]);
  const caption = (summary) =>
    html`<p class="muted">${hovered === null ? summary : range(hovered)}</p>`;
  const finished = completed.map((n, i) => n + failed[i]);
  const lastStart = waitMs.findLastIndex((ms) => ms !== null);
  const chart = (props) => html`<${FlowChart} flow=${flow} onHover=${setHovered} ...${props} />`;
  const runs = (status) => {
    const terms = [status, workflow && `workflow:${workflow}`, queue && queueSearch(queue)];
    return href("runs", [], { q: terms.filter(Boolean).join(" ") });
  };
  const latest = deploys?.at(-1);
  return html`
    <div class="flow-charts">
      <div class="card">
        <h3>Finished runs</h3>
        <p>
          <span><i class="state completed"></i><b>${number(pick(completed, sum(completed)))}</b> completed</span>${" "}
          <span><i class="state failed"></i><b>${number(pick(failed, sum(failed)))}</b> failed</span>
        </p>
        ${caption(`In the last ${PERIODS[period].span}; ${interval(stepMs)} per bar`)}
        ${chart({
          label: `At most ${count(Math.max(...finished), "run")} finished in ${interval(stepMs)}`,
          // The completed runs cover the lower part of the total.
          series: [
            { values: finished.map((n, i) => (failed[i] ? n : null)), color: "--bad", bars: true },
            { values: completed, color: "--good", bars: true },
          ],
        })}
      </div>
      ${
        sum(retried) > 0 &&
        html`
          <div class="card">
            <h3>Automatic retries</h3>
            <p><span><i class="state retrying"></i><b>${number(pick(retried, sum(retried)))}</b> failed attempts</span></p>
            ${caption(retrying ? html`<a class="inline" href=${runs("retrying")}>${count(retrying, "run")} retrying now</a>` : "Nothing is retrying now")}
            ${chart({ label: `At most ${count(Math.max(...retried), "failed attempt")} in ${interval(stepMs)}`, series: [{ values: retried, color: "--wait", bars: true }] })}
          </div>
        `
      }
      <div class="card">
        <h3>Backlog</h3>
        <p>
          <a href=${runs("backlog")}>
            <b>${number(pick(backlog, queued))}</b> queued
          </a>
        </p>
        ${caption(forecast(flow, now.peek(), retrying))}
        ${chart({ label: `At most ${count(Math.max(...backlog), "run")} queued`, series: [{ values: backlog, color: "--run" }] })}
      </div>
      <div class="card">
        <h3>Waiting time</h3>
        <p><b>${duration(pick(waitMs, waitMs[lastStart])) || "–"}</b> on average</p>
        ${caption(lastStart < 0 ? "No runs have started" : range(lastStart))}
        ${chart({ label: `At most ${duration(Math.max(...waitMs.map((ms) => ms ?? 0)))} on average`, isDuration: true, series: [{ values: waitMs, color: "--wait", bars: true }] })}
      </div>
    </div>
    ${sum(failed) > 0 && html`<p class="muted footnote">Finished runs include the failures of runs that have since been retried.</p>`}
    ${
      latest &&
      html`
        <p class="muted footnote">
          Dashed lines mark deploys. The latest is${" "}
          <a class="inline" href=${href("deployments")}>version ${latest.version} of ${latest.deployment}</a>,
          at ${timestamp(latest.at)}.
        </p>
      `
    }
  `;
}
