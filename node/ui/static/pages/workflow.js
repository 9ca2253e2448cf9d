// The overview of a workflow: what starts it, its recent runs, and the form that runs it.

import { topic, withQuery } from "../api.js";
import { parseDocstring } from "../docstring.js";
import { Flow } from "../flow/flow.js";
import { count, duration } from "../format.js";
import { useLive } from "../live.js";
import { withCodeSpans } from "../markdown.js";
import { Periods } from "../periods/periods.js";
import { href } from "../router.js";
import { Table } from "../table.js";
import { html, useState } from "../view.js";
import { LatestRuns } from "./latest-runs.js";
import { RunHeadings, RunRow } from "./run-row.js";
import {
  argumentsText,
  NextRun,
  Notices,
  ScheduleButtons,
  scheduleURL,
  Timing,
} from "./schedule-parts.js";
import { Start } from "./start.js";
import { TriggerStatus } from "./triggers.js";

const MAX_RUNS = 8;

/** With like or recurring (see Start), the page leaves out what the form does not need. */
export function Workflow({ workspace, module, target, like, recurring }) {
  const name = `${module}/${target}`;
  const { value: workflow, problem } = useLive(
    topic("workspaces", workspace, "workflows", module, target),
    30_000,
  );
  const schedules = useLive(
    topic("workspaces", workspace, "workflows", module, target, "schedules"),
    5000,
  );
  const current = useLive("/topics/workspaces", 10_000).value?.[workspace];
  const parameters = workflow?.parameters;
  const { text, fields } = parseDocstring(
    workflow?.instruction,
    parameters?.map((p) => p.name) ?? [],
  );
  const deskURL = `do/${module}.${target}?${new URLSearchParams({ workspace: current?.name ?? "" })}`;
  const overview =
    workflow &&
    html`
    <div class="overview">
      <${Schedules} workspace=${workspace} parameters=${parameters} name=${name} ...${schedules} workspacePaused=${current?.state === "paused"} />
      ${!recurring && html`<${Triggers} workspace=${workspace} name=${name} />`}
      ${!recurring && html`<${RecentRuns} workspace=${workspace} name=${name} />`}
    </div>
  `;
  const form = parameters
    ? html`
      <${Start}
        workspace=${workspace}
        module=${module}
        target=${target}
        parameters=${parameters}
        help=${fields}
        scheduleCount=${schedules.value?.count}
        like=${like}
        recurring=${recurring}
      />
    `
    : html`<p>No node currently serves this workflow, so it cannot be started.</p>`;
  return html`
    <div class="page workflow-page">
      <p class="crumbs"><a href=${href("workflows")}>Workflows</a> / ${module}</p>
      <div class="top">
        <h1>${recurring ? `New schedule for ${target}` : target}</h1>
        ${(like || recurring) && html`<a class="button" href=${href("workflows", [module, target])}>Overview</a>`}
        ${parameters && current && !recurring && html`<a class="button" href=${deskURL}>Open it in the desk</a>`}
      </div>
      ${problem && html`<p class="problem">${problem}</p>`}
      ${text && html`<p class="prompt muted">${withCodeSpans(text)}</p>`}
      ${workflow && !like && !recurring && html`<${OpenFailures} workspace=${workspace} name=${name} />`}
      ${workflow && !like && !recurring && html`<${Periods} key=${name} workspace=${workspace} workflow=${name} />`}
      ${
        workflow &&
        html`
          <div class="workflow-columns">
            ${!like && overview}
            <section class="card">
              <h2>${recurring ? "New schedule" : "New run"}</h2>
              ${form}
            </section>
          </div>
        `
      }
      ${workflow && !like && !recurring && html`<${Flow} workspace=${workspace} workflow=${name} />`}
    </div>
  `;
}

function OpenFailures({ workspace, name }) {
  const path = withQuery("/api/failures", { workspaceId: workspace, workflow: name });
  const { total = 0, retryingTotal = 0 } = useLive(path, 5000).value ?? {};
  const parts = [
    total > 0 && count(total, "open failure"),
    retryingTotal > 0 && `${count(retryingTotal, "run")} retrying`,
  ].filter(Boolean);
  return (
    parts.length > 0 &&
    html`
      <p><a class=${`inline ${total ? "bad" : "wait"}`} href=${href("failures", [], { workflow: name })}>${parts.join(", ")}</a></p>
    `
  );
}

/** all is a link { text, to } to the full list. */
function Section({ title, all, problem, children }) {
  return html`
    <section aria-label=${title}>
      <header>
        <h2>${title}</h2>
        ${all && html`<a href=${all.to}>${all.text}</a>`}
      </header>
      ${problem && html`<p class="problem">${problem}</p>`}
      ${children}
    </section>
  `;
}

/** @param {Props<{ value: API["WorkflowSchedules"] }>} props */
function Schedules({ workspace, name, parameters, value, problem, refresh, workspacePaused }) {
  const [actionProblem, setActionProblem] = useState("");
  const rows = (value?.next ?? []).map(({ name: scheduleName, schedule: s }) => {
    const note = argumentsText(s, parameters);
    return [
      html`
        <a href=${scheduleURL(scheduleName)}>${scheduleName}</a>
        <small title=${note}>${[s.declared && "declared in code", note].filter(Boolean).join(" · ")}</small>
      `,
      html`<${Timing} schedule=${s} />`,
      html`
        <${NextRun} schedule=${s} workspacePaused=${workspacePaused} />
        <${ScheduleButtons} pauseOnly workspace=${workspace} name=${scheduleName} schedule=${s} done=${refresh} onProblem=${setActionProblem} />
        ${s.blocked && html`<${Notices} name="It" schedule=${s} />`}
      `,
    ];
  });
  const scheduleCount = value?.count;
  const all = scheduleCount > 0 && {
    text: scheduleCount > rows.length ? `All ${count(scheduleCount, "schedule")}` : "Manage",
    to: href("schedules", [], { workflow: name }),
  };
  return html`
    <${Section} title="Schedules" all=${all} problem=${actionProblem || problem}>
      <${Table} headings=${["Name", "When", "Next run"]} rows=${rows} />
      ${scheduleCount === 0 && html`<p class="muted">This workflow has no schedule.</p>`}
    <//>
  `;
}

/** The workflow's trigger and webhooks. Renders nothing if it has neither. */
function Triggers({ workspace, name }) {
  const triggers = useLive(topic("workspaces", workspace, "triggers"), 5000);
  const webhooks = useLive(topic("workspaces", workspace, "webhooks"), 10_000);
  const trigger = triggers.value?.[name];
  const rows = (webhooks.value ?? [])
    .filter((hook) => `${hook.module}/${hook.target}` === name)
    .map((hook) => [
      html`<a href=${href("webhooks")}>webhook ${hook.name}</a>`,
      hook.pausedAt
        ? html`<span class="wait">paused</span>`
        : hook.trouble
          ? html`<span class="bad">${hook.trouble}</span>`
          : "active",
    ]);
  if (trigger) {
    rows.unshift([
      html`<a href=${href("triggers", [], { name })}>${trigger.watches}</a>`,
      html`<${TriggerStatus} trigger=${trigger} />`,
    ]);
  }
  const problem = triggers.problem || webhooks.problem;
  if (rows.length === 0 && !problem) return null;
  return html`
    <${Section} title="Triggers" problem=${problem}>
      <${Table} headings=${["Source", "Status"]} rows=${rows} />
    <//>
  `;
}

function RecentRuns({ workspace, name }) {
  const summaries = useLive(topic("workspaces", workspace, "workflows"), 5000);
  const summary = summaries.value?.[name];
  const path = withQuery("/api/runs", {
    workspaceId: workspace,
    workflow: name,
    limit: MAX_RUNS,
    count: 1,
  });
  const { value, problem } = useLive(path, 5000);
  const all = {
    text: value?.total && value.total > MAX_RUNS ? `All ${count(value.total, "run")}` : "Show runs",
    to: href("runs", [], { q: `workflow:${name}` }),
  };
  return html`
    <${Section} title="Recent runs" all=${all} problem=${problem || summaries.problem}>
      ${summary && summary.runs.length > 0 && html`<${Statistics} summary=${summary} />`}
      ${value?.runs.length === 0 && html`<p class="muted">This workflow has no recent runs.</p>`}
      ${
        value &&
        value.runs.length > 0 &&
        html`
          <${RunHeadings} />
          <div class="rows" role="list">
            ${value.runs.map((run) => html`<${RunRow} key=${run.runId} run=${run} median=${summary?.medianMs} />`)}
          </div>
        `
      }
    <//>
  `;
}

/** @param {Props<{ summary: API["WorkflowSummary"] }>} props */
function Statistics({ summary: { runs, finished = 0, success, medianMs } }) {
  const failed = Math.round((1 - (success ?? 1)) * finished);
  const completed = runs.filter((r) => r.status === "completed");
  const unhandled = completed.filter((r) => r.unhandledFailures).length;
  return html`
    <div class="statistics">
      ${
        finished > 0 &&
        html`
          <p title="Of the latest runs that completed or failed">
            <b class=${failed > 0 ? "bad" : ""}>${Math.ceil((100 * failed) / finished)} % failed</b>
            <span class="muted">${failed} of ${count(finished, "run")}</span>
          </p>
        `
      }
      ${
        unhandled > 0 &&
        html`
          <p>
            <b class="bad">${unhandled} with failed tasks</b>
            <span class="muted">of ${count(completed.length, "completed run")}</span>
          </p>
        `
      }
      ${medianMs !== null && html`<p><b>${duration(medianMs)}</b><span class="muted">median duration</span></p>`}
      <${LatestRuns} runs=${runs} />
    </div>
  `;
}
