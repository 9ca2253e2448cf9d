// The page of a schedule, with its runs and missing times, or of a backfill, with its values.

import { postIdempotent, withQuery } from "../api.js";
import { count, dueTime } from "../format.js";
import { useCurrent, useLive } from "../live.js";
import { PageHeader } from "../page-header.js";
import { RoleNote, useDeniedReason } from "../permissions.js";
import { href, route, updateQuery } from "../router.js";
import { Table } from "../table.js";
import { undoable } from "../toasts.js";
import { html, useState } from "../view.js";
import { BackfillForm } from "./backfill-form.js";
import { EditSchedule } from "./edit-schedule.js";
import {
  Arguments,
  NextRun,
  Notices,
  Progress,
  ScheduleButtons,
  scheduleTopic,
  scheduleURL,
  Timing,
  workflowURL,
} from "./schedule-parts.js";

const STATUS_LABELS = { completed: "succeeded", pending: "not started yet" };
const STATUS_MARKERS = { pending: "queued", missing: "waiting", unknown: "cancelled" };
const FAILED = ["failed", "abandoned", "cancelled"];

export function SchedulePage({ workspace, name }) {
  const { value, problem, refresh } = useCurrent(scheduleTopic(workspace, name), 3000);
  const { before, only } = route.value.query;
  const s = value?.[name];
  const path = withQuery("/api/schedule_runs", {
    workspaceId: workspace,
    name,
    ...(before && { before: Number(before) }),
  });
  const runs = useLive(s ? path : "", 3000);
  const workspacePaused =
    useLive("/topics/workspaces", 10_000).value?.[workspace]?.state === "paused";
  const [actionProblem, setActionProblem] = useState("");
  const [range, setRange] = useState(null); // of the backfill form, if it is open
  const denied = useDeniedReason("submit");
  if (!s) {
    return html`
      <div class="page">
        <${PageHeader} />
        ${problem && html`<p class="problem">${problem}</p>`}
        ${value && html`<p>There is no schedule or backfill named ${name}. <a href=${href("schedules")}>All schedules</a></p>`}
      </div>
    `;
  }
  const done = () => {
    runs.refresh();
    return refresh();
  };
  const remove = () => {
    undoable(`Deleting ${name}`, () =>
      postIdempotent("/api/delete_schedule", { workspaceId: workspace, name }),
    );
    location.hash = href("schedules");
  };
  const backfillButton = (text, initial, label) => html`
    <button disabled=${denied !== ""} title=${denied} aria-label=${label} onClick=${(event) => setRange({ ...initial, opener: event.target })}>
      ${text}
    </button>
  `;
  const closeForm = () => {
    range.opener.focus();
    setRange(null);
  };
  const entries = (runs.value?.entries ?? []).filter((e) => !only || FAILED.includes(e.status));
  /** @param {API["ScheduleEntry"]} e */
  const row = (e) => [
    e.time ? describeTimes(e) : String(e.value?.text ?? e.value),
    html`
      <span>
        <i class=${`state ${STATUS_MARKERS[e.status] ?? e.status}`}></i>${" "}
        ${STATUS_LABELS[e.status] ?? e.status}
        ${e.detail && html`${" "}<span class="muted">${e.detail}</span>`}
      </span>
    `,
    html`
      <span>
        ${e.runId && html`<a href=${href("run", [e.runId])}>${e.runId}</a>${" "}`}
        ${e.manual && html`<span class="muted">started manually</span>`}
        ${e.backfill && html`<span class="muted">in backfill <a href=${scheduleURL(e.backfill)}>${e.backfill}</a></span>`}
        ${
          e.status === "missing" &&
          backfillButton(
            "Backfill",
            { from: e.time, to: e.lastTime ?? e.time },
            `Backfill ${describeTimes(e)}`,
          )
        }
      </span>
    `,
  ];
  return html`
    <div class="page schedule-page">
      <${PageHeader} />
      <div class="top">
        <h2>${name}</h2>
        <span class="buttons actions">
          <${ScheduleButtons} workspace=${workspace} name=${name} schedule=${s} done=${done} onProblem=${setActionProblem} />
          ${!s.each && backfillButton("Backfill…", { from: "", to: "" })}
          ${!s.declared && html`<button disabled=${denied !== ""} title=${denied} onClick=${remove}>Delete</button>`}
        </span>
      </div>
      <${Notices} name=${name} schedule=${s} problem=${actionProblem || problem || runs.problem} />
      <${RoleNote} role="submit" action="Changing or running a schedule" />
      ${
        range &&
        html`<${BackfillForm} key=${range.from} workspace=${workspace} name=${name} schedule=${s} range=${range} close=${closeForm} />`
      }
      <div class="times">
        <div>
          <h3>Definition</h3>
          <p><a href=${workflowURL(s)}>${s.module}/${s.target}</a></p>
          <${Arguments} workspace=${workspace} schedule=${s} />
          <p><${Timing} schedule=${s} /></p>
          ${s.cron && html`<p><code>${s.cron}</code></p>`}
          ${s.each && html`<p>At most ${count(s.each.atMost, "run")} at a time</p>`}
          ${s.each?.refresh && html`<p>Refreshes ${s.each.refresh.tasks?.join(", ") ?? "all cached results"}</p>`}
        </div>
        <div>
          <h3>${s.each ? "Progress" : "Next runs"}</h3>
          ${s.each && html`<p role="status"><${Progress} each=${s.each} /></p>`}
          <p><${NextRun} schedule=${s} workspacePaused=${workspacePaused} /></p>
          ${s.next && !workspacePaused && html`<${LaterTimes} key=${[s.next, s.cron, s.every, s.timezone, s.calendar, s.freeDay].join()} workspace=${workspace} name=${name} zone=${s.timezone} />`}
        </div>
        ${!s.each && html`<${EditSchedule} workspace=${workspace} name=${name} schedule=${s} done=${done} />`}
      </div>
      <div class="top">
        <h3>${s.each ? "Values" : "Runs and missing times"}</h3>
        ${
          (only || Boolean(s.each?.failed.length)) &&
          html`
            <label>
              <input type="checkbox" checked=${Boolean(only)} onChange=${() => updateQuery({ only: only ? "" : "failed" })} />
              ${" "}Only failed
            </label>
          `
        }
      </div>
      ${runs.value && entries.length === 0 && html`<p class="muted">${only ? "No value has failed." : "No runs, or none that is still kept."}</p>`}
      <${Table} headings=${[valueHeading(s), "Outcome", "Run"]} rows=${entries.map(row)} />
      <p class="buttons">
        ${before && html`<a href=${scheduleURL(name)}>Latest</a>`}
        ${runs.value?.cursor && html`<a href=${href("schedules", [], { name, before: runs.value.cursor })}>Older</a>`}
        ${runs.value?.runCount && html`<span class="muted">${count(runs.value.runCount, "run")} in all</span>`}
      </p>
    </div>
  `;
}

/**
 * Describes the time or times of an entry, which the node has formatted in the schedule's zone.
 * @param {API["ScheduleEntry"]} entry
 */
function describeTimes({ time, lastTime, count: times }) {
  const local = (text) => text.slice(0, 19).replace("T", " ").replace(/:00$/, "");
  return lastTime ? `${local(time)} to ${local(lastTime)} (${count(times, "time")})` : local(time);
}

/** The due times that follow the next one. Its key must change with them. */
function LaterTimes({ workspace, name, zone }) {
  const path = withQuery("/api/schedule_times", { workspaceId: workspace, name, count: 5 });
  const times = useCurrent(path, 60_000).value?.times ?? [];
  return times.slice(1).map((at) => html`<p key=${at}>${dueTime(Date.parse(at), zone)}</p>`);
}

/** @param {API["Schedule"]} s */
function valueHeading(s) {
  if (s.each?.periods) return "Period";
  return s.each?.argument || `Time (${s.timezone})`;
}
