// The workspace's schedules, with their next and recent runs.

import { errorMessage, postIdempotent, topic } from "../api.js";
import { focusWithArrowKeys } from "../arrow-keys.js";
import { count, dueTime } from "../format.js";
import { live, useLive } from "../live.js";
import { PageHeader } from "../page-header.js";
import { RoleNote, useDeniedReason } from "../permissions.js";
import { href, updateQuery } from "../router.js";
import { Headings } from "../table.js";
import { html, useState } from "../view.js";
import { SchedulePage } from "./schedule.js";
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
import { Upcoming } from "./upcoming.js";

// Above this many schedules, skip the status of older runs, which takes one request per schedule.
const MAX_STATUS_LOOKUPS = 60;
const MAX_ROWS = 100; // the rest are available through the filter
const MAX_MARKERS = 12;

export function Schedules({ workspace, query: { name, workflow, q } }) {
  return name
    ? html`<${SchedulePage} key=${name} workspace=${workspace} name=${name} />`
    : html`<${ScheduleList} workspace=${workspace} workflow=${workflow} filter=${q} />`;
}

function ScheduleList({ workspace, workflow, filter = "" }) {
  const { value, problem, refresh } = useLive(topic("workspaces", workspace, "schedules"), 3000);
  const workflows = useLive(topic("workspaces", workspace, "workflows"), 5000).value ?? {};
  const workspacePaused =
    useLive("/topics/workspaces", 10_000).value?.[workspace]?.state === "paused";
  // Soonest first, paused last.
  const next = (s) => s.next ?? (s.paused ? Infinity : Number.MAX_VALUE);
  const all = Object.entries(value ?? {});
  const rows = all
    .filter(([, s]) => !workflow || `${s.module}/${s.target}` === workflow)
    .filter(([name, s]) =>
      `${name} ${s.module}/${s.target}`.toLowerCase().includes(filter.toLowerCase()),
    )
    .sort(([a, x], [b, y]) => (next(x) === next(y) ? a.localeCompare(b) : next(x) - next(y)));
  return html`
    <div class="page">
      <${PageHeader}>
        ${
          (all.length > 10 || filter) &&
          html`
            <input
              type="search"
              aria-label="Filter the schedules"
              placeholder="Filter"
              value=${filter}
              onInput=${(event) => updateQuery({ q: event.target.value })}
            />
          `
        }
        ${!workflow && !filter && html`<${PauseAll} workspace=${workspace} />`}
        <${AddSchedule} workflows=${workflows} />
      <//>
      ${problem && html`<p class="problem">${problem}</p>`}
      <${RoleNote} role="submit" action="Changing or running a schedule" />
      ${
        value &&
        all.length === 0 &&
        html`
          <p>
            Nothing is scheduled. To run a workflow every night:${" "}
            <code>coflux schedules create NAME MODULE/WORKFLOW --cron "0 2 * * *"</code>
          </p>
        `
      }
      ${workflow && html`<p>Schedules of <b>${workflow}</b>. <a class="inline" href=${href("schedules")}>Show all</a></p>`}
      ${all.length > 0 && rows.length === 0 && html`<p class="muted">No schedules match this filter.</p>`}
      <div class="flows" role="list">
        ${
          rows.length > 0 &&
          html`<${Headings} class="schedule" names=${["Name", "When", "Latest runs", "Next run"]} />`
        }
        ${rows.slice(0, MAX_ROWS).map(
          ([name, s]) => html`
            <${Schedule}
              key=${name}
              workspace=${workspace}
              name=${name}
              schedule=${s}
              runs=${workflows[`${s.module}/${s.target}`]?.runs ?? []}
              lookUpStatus=${rows.length <= MAX_STATUS_LOOKUPS}
              workspacePaused=${workspacePaused}
              done=${refresh}
            />
          `,
        )}
      </div>
      ${
        rows.length > MAX_ROWS &&
        html`<p class="muted">${count(rows.length - MAX_ROWS, "more schedule")}: use the filter to find them.</p>`
      }
      ${!workspacePaused && !workflow && !filter && html`<${Upcoming} workspace=${workspace} />`}
    </div>
  `;
}

/** Navigates to a workflow's form, where schedules are created. */
function AddSchedule({ workflows }) {
  const names = Object.keys(workflows).sort();
  const onChange = (event) => {
    location.hash = href("workflows", event.target.value.split(/\/(?=[^/]*$)/), {
      schedule: "new",
    });
  };
  return (
    names.length > 0 &&
    html`
      <select class="add-schedule" aria-label="Add a schedule" value="" onChange=${onChange}>
        <option value="">Add a schedule</option>
        ${names.map((name) => html`<option key=${name}>${name}</option>`)}
      </select>
    `
  );
}

/** Pauses the workspace for maintenance. Every view shows a banner until it is resumed. */
function PauseAll({ workspace }) {
  const [problem, setProblem] = useState("");
  const denied = useDeniedReason("operate");
  const state = useLive("/topics/workspaces", 10_000).value?.[workspace]?.state;
  const pause = () =>
    postIdempotent("/api/pause_workspace", { workspaceId: workspace }).then(
      () => live("/topics/workspaces").refresh(),
      (error) => setProblem(errorMessage(error)),
    );
  return html`
    <span class="problem" role="alert">${problem}</span>${" "}
    ${
      state !== "paused" &&
      html`
        <button
          disabled=${denied !== ""}
          title=${
            denied ||
            "No new work starts in this workspace until it is resumed. Running work continues"
          }
          onClick=${pause}
        >
          Pause all
        </button>
      `
    }
  `;
}

/** @param {Props<{ schedule: API["Schedule"], runs: API["LatestRun"][] }>} props */
function Schedule({ workspace, name, schedule: s, runs, lookUpStatus, workspacePaused, done }) {
  const [problem, setProblem] = useState("");
  const needsStatusLookup =
    lookUpStatus &&
    s.past.some((p) => p.runId && !p.status && !runs.some((r) => r.runId === p.runId));
  // Includes the status of older runs.
  const older = useLive(needsStatusLookup ? scheduleTopic(workspace, name) : "", 60_000).value?.[
    name
  ];
  // Runs that were started manually have no due time, so they are not in the history.
  const manual = runs
    .filter((r) => r.schedule === name && !s.past.some((p) => p.runId === r.runId))
    .filter((r) => s.past.length < MAX_MARKERS || r.createdAt > s.past[0].at)
    .map(({ createdAt, runId, status }) => ({ at: createdAt, runId, status }));
  const past = [...s.past, ...manual].sort((a, b) => a.at - b.at);
  return html`
    <div role="listitem">
      <div class="flow schedule">
        <span>
          <a class="name" href=${scheduleURL(name)}><b>${name}</b></a>
          ${
            name !== `${s.module}/${s.target}` &&
            html`<a class="muted target" href=${workflowURL(s)}>${targetLabel(s)}</a>`
          }
          ${s.module !== "coflux.shell" && html`<${Arguments} workspace=${workspace} schedule=${s} />`}
        </span>
        <span class="timing" data-label="When" title=${s.cron}>
          <${Timing} schedule=${s} />
          ${s.each && html`<br /><${Progress} each=${s.each} />`}
        </span>
        <${RecentRuns} past=${past} older=${older?.past ?? []} runs=${runs} zone=${s.timezone} />
        <${NextRun} schedule=${s} workspacePaused=${workspacePaused} />
        <span class="buttons">
          <${ScheduleButtons} workspace=${workspace} name=${name} schedule=${s} done=${done} onProblem=${setProblem} />
        </span>
      </div>
      <${Notices} name=${name} schedule=${s} problem=${problem} />
    </div>
  `;
}

/**
 * Returns what a schedule runs: a crontab command or a workflow.
 * @param {API["Schedule"]} schedule
 */
function targetLabel({ module, target, arguments: [first] }) {
  const command = module === "coflux.shell" && first?.data;
  return typeof command === "string"
    ? html`
      <code title=${command}>
        ${command.length > 60 ? `${command.slice(0, 57)}...` : command}
      </code>
    `
    : `${module}/${target}`;
}

/**
 * A marker for each recent due time, showing the state of its run or that it was skipped.
 * @param {Props<{ past: API["DueTime"][], older: API["DueTime"][], runs: API["LatestRun"][] }>} props
 */
function RecentRuns({ past, older, runs, zone }) {
  const last = past.findLast((p) => p.runId);
  return html`
    <span class="past" data-label="Latest runs" onKeyDown=${focusWithArrowKeys}>
      ${past.slice(-MAX_MARKERS).map((p) => {
        const status =
          p.status ??
          runs.find((r) => r.runId === p.runId)?.status ??
          older.find((k) => k.runId === p.runId)?.status ??
          (p.runId ? "unknown" : "cancelled");
        const text = `${dueTime(p.at, zone)}: ${p.runId ? status.replace("unknown", "started") : `no run, ${p.skipped}`}`;
        return p.runId
          ? html`
            <a
              key=${p.at}
              tabindex=${p === last ? 0 : -1}
              href=${href("run", [p.runId])}
              title=${text}
              aria-label=${text}
            >
              <i class=${`state ${status}`}></i>
            </a>
          `
          : html`
            <i
              key=${p.at}
              class="state cancelled"
              role="img"
              title=${text}
              aria-label=${text}
            ></i>
          `;
      })}
    </span>
  `;
}
