// The page of one group of failures: its runs, trend, most frequent messages and versions.

import { withQuery } from "../api.js";
import { BulkButton } from "../bulk/button.js";
import { FlowChart } from "../flow/chart.js";
import { PERIODS, PeriodChips, stepText, sum, usePeriod } from "../flow/period.js";
import { count, interval } from "../format.js";
import { stripColors } from "../log/ansi.js";
import { RoleNote } from "../permissions.js";
import { href } from "../router.js";
import { html, useRef, useState } from "../view.js";
import { useAdvice } from "./advice.js";
import { groupError, groupTitle, mergeGroups } from "./groups.js";
import { RetryButtons } from "./retry.js";
import { Ago, NextAttempt, runLinks } from "./row.js";

export function FailureGroup({ workspace, id }) {
  const { period, value, problem } = usePeriod((period) =>
    withQuery("/api/failure_group", { workspaceId: workspace, id, period }),
  );
  const last = useRef(null); // keep the page while another period loads
  if (value) last.current = value;
  /** @type {API["FailureGroupDetails"]} */
  const details = last.current;
  const groups = details
    ? mergeGroups([details.group], details.retrying && [details.retrying])
    : [];
  const { cards, ...retry } = useAdvice(workspace, groups);
  const [group] = groups;
  return html`
    <div class="page failures">
      <p class="crumbs">
        <a href=${href("failures")}>Failures</a>
        ${group && html` / <a href=${href("workflows", [group.module, group.target])}>${group.module}/${group.target}</a>`}
      </p>
      <div class="top"><h1>${group ? groupTitle(group) : "Group of failures"}</h1></div>
      <${RoleNote} role="submit" action="Retrying or dismissing runs" />
      ${problem && html`<p class="problem">${problem}</p>`}
      ${details?.archiveError && html`<p class="problem">Some failures may be missing: ${details.archiveError}</p>`}
      ${
        group &&
        html`
          <${Summary} group=${group} />
          ${cards}
          <${Runs} workspace=${workspace} group=${group} ...${retry} />
          <${Trend} details=${details} period=${period} />
          <div class="breakdown">
            <${Messages} details=${details} />
            <${Versions} details=${details} />
          </div>
        `
      }
    </div>
  `;
}

/** @param {Props<{ group: import("./groups.js").MergedGroup }>} props */
function Summary({ group }) {
  const { firstVersion, lastAt, run } = group;
  return html`
    <p class="muted">
      ${group.stoppedByRollback && "These runs have stopped before they used results of a version that was rolled back. "}
      ${firstVersion && `First seen in version ${firstVersion.version} of ${firstVersion.deployment}. `}
      <a class="inline" href=${href("run", [run.runId])} title=${groupError(group)}>The latest failure</a>
      ${lastAt > 0 && html` was <${Ago} at=${lastAt} />`}.
    </p>
  `;
}

/** @param {Props<{ group: import("./groups.js").MergedGroup }>} props */
function Runs({ workspace, group, disabled, primary }) {
  const { id, target, open, retrying, retries } = group;
  const links = runLinks(group);
  const subject = `${target}: ${groupTitle(group)}`;
  const bulk = { workspace, disabled, filter: { failure: id }, subject };
  return html`
    ${open + retrying === 0 && html`<p>No run of this group is an open failure or retrying.</p>`}
    ${
      retrying > 0 &&
      html`
        <div class="matching">
          <p>
            <a class="inline" href=${links.retrying}><b>${count(retrying, "run")} retrying</b></a>,${" "}
            next attempt <${NextAttempt} retries=${retries} />.${" "}
            ${retries?.keepsFailing && html`<span class="bad">The group keeps failing.</span>`}
          </p>
          <${BulkButton} ...${bulk} filter=${{ failure: id, status: "retrying" }} action="retry" primary=${primary && open < retrying}>Retry now<//>
        </div>
      `
    }
    ${
      open > 0 &&
      html`
        <div class="matching">
          <p><a class="inline" href=${links.open}><b>${count(open, "failed run")}</b></a></p>
          <${RetryButtons} ...${bulk} group=${group} primary=${primary && open >= retrying}>Retry<//>
          <${BulkButton} ...${bulk} action="dismiss">Dismiss<//>
        </div>
      `
    }
  `;
}

/** @param {Props<{ details: API["FailureGroupDetails"] }>} props */
function Trend({ details, period }) {
  const { failed, retried, stepMs, deploys } = details;
  const [hovered, setHovered] = useState(null);
  const pick = (values) => (values[hovered] ?? sum(values)).toLocaleString("en");
  const total = failed.map((n, i) => n + retried[i]);
  // The retried attempts cover the lower part of the total.
  const series = [
    { values: total.map((n, i) => (failed[i] ? n : null)), color: "--bad", bars: true },
    { values: retried, color: "--wait", bars: true },
  ];
  const summary = `In the last ${PERIODS[period].span}; ${interval(stepMs)} per bar`;
  return html`
    <section class="work-flow" aria-label="Trend">
      <header><h2>Trend</h2><${PeriodChips} period=${period} /></header>
      <div class="flow-charts">
        <div class="card">
          <p>
            <span><i class="state failed"></i><b>${pick(failed)}</b> failed</span>${" "}
            <span><i class="state retrying"></i><b>${pick(retried)}</b> retried automatically</span>
          </p>
          <p class="muted">${hovered === null ? summary : stepText(details, hovered)}</p>
          <${FlowChart}
            flow=${details}
            series=${series}
            label=${`At most ${count(Math.max(...total), "failure")} in ${interval(stepMs)}`}
            onHover=${setHovered}
          />
        </div>
      </div>
      ${deploys?.length > 0 && html`<p class="muted footnote">Dashed lines mark deploys.</p>`}
    </section>
  `;
}

/** A table of { text, to, count }. Renders nothing without rows. */
function Counts({ title, headings, rows, children }) {
  return (
    rows.length > 0 &&
    html`
      <section aria-label=${title}>
        <h2>${title}</h2>
        <table>
          <thead><tr>${headings.map((heading) => html`<th>${heading}</th>`)}</tr></thead>
          <tbody>
            ${rows.map(
              (row) => html`
                <tr><td><a href=${row.to}>${row.text}</a></td><td>${row.count.toLocaleString("en")}</td></tr>
              `,
            )}
          </tbody>
        </table>
        <p class="muted">${children}</p>
      </section>
    `
  );
}

/** @param {Props<{ details: API["FailureGroupDetails"] }>} props */
function Messages({ details: { messages, sampled } }) {
  const rows = messages.map((m) => ({
    ...m,
    text: stripColors(m.text),
    to: href("run", [m.runId]),
  }));
  return html`
    <${Counts} title="Most frequent messages" headings=${["Example", "Runs"]} rows=${rows}>
      Of the latest ${count(sampled, "failed or retrying run")}. Messages that differ only in IDs,${" "}
      addresses or numbers other than status codes count as one.
    <//>
  `;
}

/** @param {Props<{ details: API["FailureGroupDetails"] }>} props */
function Versions({ details: { versions } }) {
  const rows = versions.map((v) => ({
    count: v.count,
    text: `Version ${v.version} of ${v.deployment}`,
    to: href("deployments"),
  }));
  return html`
    <${Counts} title="Versions" headings=${["Version", "Failures"]} rows=${rows}>
      Including attempts that were retried.
    <//>
  `;
}
