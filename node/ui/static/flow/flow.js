// The flow of work in a workspace or a workflow: finished runs, the backlog and the waiting time.

import { withQuery } from "../api.js";
import { now } from "../connection.js";
import { clockTime, count, dueTime, duration, interval, timestamp } from "../format.js";
import { useLive } from "../live.js";
import { href, route, updateQuery } from "../router.js";
import { html, useState } from "../view.js";
import { FlowChart } from "./chart.js";
import { Queues, queueSearch } from "./queues.js";

const PERIODS = { hour: "Hour", day: "Day", week: "Week" };

const sum = (values) => values.reduce((a, b) => a + b, 0);
const number = (n) => n.toLocaleString("en");

/** @param {API["Flow"]} flow */
const isIdle = ({ completed, failed, backlog }) => sum([...completed, ...failed, ...backlog]) === 0;

/**
 * Says when the backlog will be done.
 * @param {API["Flow"]} flow
 */
export function forecast({ queued, doneAt, startsPerMinute }, time) {
  if (!queued) return "Nothing is queued";
  if (!startsPerMinute) return "Too few runs are starting for an estimate";
  const rate = `${startsPerMinute.toLocaleString("en", { maximumSignificantDigits: 3 })} starts/min`;
  if (!doneAt) return `Not shrinking, at ${rate}`;
  const minutes = Math.round((doneAt - time) / 60_000);
  return `Done in ${minutes < 1 ? "under a minute" : `about ${interval(minutes * 60_000)}`}, at ${rate}`;
}

/** Shows the period in the URL. The default is the last hour, or the last day if that was idle. */
export function Flow({ workspace, workflow }) {
  const { queue } = route.value.query;
  const scope = { ...(workflow && { workflow }), ...(queue && { queue }) };
  const path = (period) => withQuery("/api/flow", { workspaceId: workspace, period, ...scope });
  const requested = Object.keys(PERIODS).find((name) => name === route.value.query.period);
  const hour = useLive(requested ? "" : path("hour"), 5000).value;
  const period = requested ?? (hour && isIdle(hour) ? "day" : "hour");
  const { value: flow, problem } = useLive(path(period), period === "hour" ? 5000 : 15_000);
  return html`
    <section class="work-flow" aria-label="Flow of work">
      <header>
        <h2>Flow of work${queue && ` in the queue ${queue}`}</h2>
        <span role="group" aria-label="Period">
          ${Object.entries(PERIODS).map(
            ([name, text]) => html`
              <button key=${name} class="chip" aria-pressed=${name === period} onClick=${() => updateQuery({ period: name })}>
                ${text}
              </button>
            `,
          )}
        </span>
      </header>
      ${problem && html`<p class="problem">${problem}</p>`}
      ${flow?.archiveError && html`<p class="problem">Some runs may be missing: ${flow.archiveError}</p>`}
      ${flow && html`<${Charts} key=${period} flow=${flow} period=${period} ...${scope} />`}
      ${flow && html`<${Queues} flow=${flow} workflow=${workflow} selected=${queue} />`}
    </section>
  `;
}

/**
 * The figures above the charts show the interval under the pointer, or else a summary.
 * @param {Props<{ flow: API["Flow"] }>} props
 */
function Charts({ flow, period, workflow, queue }) {
  const { start, stepMs, completed, failed, backlog, waitMs, queued, deploys } = flow;
  const [hovered, setHovered] = useState(null);
  const range = (i) => `${dueTime(start + i * stepMs)} to ${clockTime(start + (i + 1) * stepMs)}`;
  const pick = (values, summary) => (hovered === null ? summary : values[hovered]);
  const caption = (summary) =>
    html`<p class="muted">${hovered === null ? summary : range(hovered)}</p>`;
  const finished = completed.map((n, i) => n + failed[i]);
  const lastStart = waitMs.findLastIndex((ms) => ms !== null);
  const chart = (props) => html`<${FlowChart} flow=${flow} onHover=${setHovered} ...${props} />`;
  const search = ["backlog", workflow && `workflow:${workflow}`, queue && queueSearch(queue)];
  const latest = deploys?.at(-1);
  return html`
    <div class="flow-charts">
      <div class="card">
        <h3>Finished runs</h3>
        <p>
          <span><i class="state completed"></i><b>${number(pick(completed, sum(completed)))}</b> completed</span>${" "}
          <span><i class="state failed"></i><b>${number(pick(failed, sum(failed)))}</b> failed</span>
        </p>
        ${caption(`In the last ${period}; ${interval(stepMs)} per bar`)}
        ${chart({
          label: `At most ${count(Math.max(...finished), "run")} finished in ${interval(stepMs)}`,
          // The completed runs cover the lower part of the total.
          series: [
            { values: finished.map((n, i) => (failed[i] ? n : null)), color: "--bad", bars: true },
            { values: completed, color: "--good", bars: true },
          ],
        })}
      </div>
      <div class="card">
        <h3>Backlog</h3>
        <p>
          <a href=${href("runs", [], { q: search.filter(Boolean).join(" ") })}>
            <b>${number(pick(backlog, queued))}</b> queued
          </a>
        </p>
        ${caption(forecast(flow, now.peek()))}
        ${chart({ label: `At most ${count(Math.max(...backlog), "run")} queued`, series: [{ values: backlog, color: "--run" }] })}
      </div>
      <div class="card">
        <h3>Waiting time</h3>
        <p><b>${duration(pick(waitMs, waitMs[lastStart])) || "–"}</b> on average</p>
        ${caption(lastStart < 0 ? "No runs have started" : range(lastStart))}
        ${chart({ label: `At most ${duration(Math.max(...waitMs))} on average`, isDuration: true, series: [{ values: waitMs, color: "--wait", bars: true }] })}
      </div>
    </div>
    ${
      latest &&
      html`
        <p class="muted deploys">
          Dashed lines mark deploys. The latest is${" "}
          <a class="inline" href=${href("deployments")}>version ${latest.version} of ${latest.deployment}</a>,
          at ${timestamp(latest.at)}.
        </p>
      `
    }
  `;
}
