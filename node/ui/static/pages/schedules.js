// The workspace's schedules, with their next and recent runs.

import { errorMessage, postIdempotent, topic } from "../api.js";
import { focusWithArrowKeys } from "../arrow-keys.js";
import { now } from "../connection.js";
import { describeTiming } from "../cron.js";
import { dueTime, duration } from "../format.js";
import { live, useLive } from "../live.js";
import { PageHeader } from "../page-header.js";
import { useDeniedReason } from "../permissions.js";
import { href } from "../router.js";
import { Headings } from "../table.js";
import { html, useEffect, useRef, useState } from "../view.js";
import { NON_WORKING_DAY_LABELS } from "./calendars.js";
import { EditSchedule } from "./edit-schedule.js";
import { Upcoming } from "./upcoming.js";

// Above this many schedules, skip the status of older runs, which takes one request per schedule.
const MAX_STATUS_LOOKUPS = 60;

export function Schedules({ workspace, query }) {
  const { value, problem, refresh } = useLive(topic("workspaces", workspace, "schedules"), 3000);
  const workflows = useLive(topic("workspaces", workspace, "workflows"), 5000).value ?? {};
  const workspacePaused =
    useLive("/topics/workspaces", 10_000).value?.[workspace]?.state === "paused";
  // Soonest first, paused last.
  const next = (s) => s.next ?? (s.paused ? Infinity : Number.MAX_VALUE);
  const rows = Object.entries(value ?? {}).sort(([a, x], [b, y]) =>
    next(x) === next(y) ? a.localeCompare(b) : next(x) - next(y),
  );
  return html`
    <div class="page">
      <${PageHeader}>
        <${PauseAll} workspace=${workspace} />
        <${AddSchedule} workflows=${workflows} />
      <//>
      ${problem && html`<p class="problem">${problem}</p>`}
      ${
        value &&
        rows.length === 0 &&
        html`
          <p>
            Nothing is scheduled. To run a workflow every night:${" "}
            <code>coflux schedules create NAME MODULE/WORKFLOW --cron "0 2 * * *"</code>
          </p>
        `
      }
      <div class="flows" role="list">
        ${
          rows.length > 0 &&
          html`<${Headings} class="schedule" names=${["Name", "When", "Latest runs", "Next run"]} />`
        }
        ${rows.map(
          ([name, s]) => html`
            <${Schedule}
              key=${name}
              workspace=${workspace}
              name=${name}
              schedule=${s}
              initiallyOpen=${query.name === name}
              runs=${workflows[`${s.module}/${s.target}`]?.runs ?? []}
              lookUpStatus=${rows.length <= MAX_STATUS_LOOKUPS}
              workspacePaused=${workspacePaused}
              done=${refresh}
            />
          `,
        )}
      </div>
      ${!workspacePaused && html`<${Upcoming} workspace=${workspace} />`}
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

function Schedule({
  workspace,
  name,
  schedule: s,
  initiallyOpen,
  runs,
  lookUpStatus,
  workspacePaused,
  done,
}) {
  const [open, setOpen] = useState(initiallyOpen);
  const element = useRef(null);
  useEffect(() => {
    if (initiallyOpen) element.current.scrollIntoView({ block: "center" });
  }, []);
  const [problem, setProblem] = useState("");
  const denied = useDeniedReason("submit");
  const needsStatusLookup =
    lookUpStatus &&
    s.past.some((p) => p.runId && !p.status && !runs.some((r) => r.runId === p.runId));
  // Includes the status of older runs.
  const older = useLive(
    needsStatusLookup
      ? `${topic("workspaces", workspace, "schedules")}?${new URLSearchParams({ name })}`
      : "",
    60_000,
  ).value?.[name];
  const send = async (endpoint) => {
    setProblem("");
    try {
      const response = await postIdempotent(`/api/${endpoint}`, { workspaceId: workspace, name });
      if (response?.runId) location.hash = href("run", [response.runId]);
      done();
    } catch (error) {
      setProblem(errorMessage(error));
    }
  };
  return html`
    <div role="listitem" ref=${element}>
      <div class="flow schedule">
        <span>
          <button class="link" aria-expanded=${open} onClick=${() => setOpen(!open)}>
            <b>${name}</b>
          </button>
          ${
            name !== `${s.module}/${s.target}` &&
            html`<a class="muted target" href=${workflowURL(s)}>${targetLabel(s)}</a>`
          }
        </span>
        <span class="timing" data-label="When" title=${s.cron}>
          ${s.each ? `Each ${s.each.argument}: ${s.each.done} of ${s.each.total} done` : describeTiming(s)}
          ${s.cron && html` <span class="muted">${s.timezone}</span>`}
          ${
            s.calendar &&
            html`
              <span class="muted calendar">
                calendar ${s.calendar}
                ${s.freeDay === "skip" ? "" : `, ${NON_WORKING_DAY_LABELS[s.freeDay]}`}
              </span>
            `
          }
        </span>
        <${RecentRuns} past=${s.past} older=${older?.past ?? []} runs=${runs} zone=${s.timezone} />
        <span
          class=${s.paused || workspacePaused ? "wait next-time" : "next-time"}
          data-label="Next run"
          title=${s.next && `in ${duration(Math.max(0, s.next - now.value))}`}
        >
          ${
            s.paused
              ? pausedLabel(s)
              : workspacePaused
                ? "paused with the workspace"
                : s.stranded
                  ? html`
                    <a
                      class="wait"
                      href=${href("run", [s.stranded.runId])}
                      title=${s.stranded.reason}
                    >
                      its run is waiting
                    </a>
                  `
                  : s.next
                    ? dueTime(s.next, s.timezone)
                    : "none scheduled"
          }
        </span>
        <span class="buttons">
          <button
            disabled=${denied !== ""}
            title=${denied}
            onClick=${() => send(s.paused ? "resume_schedule" : "pause_schedule")}
          >
            ${s.paused ? "Resume" : "Pause"}
          </button>
          <button disabled=${denied !== ""} title=${denied} onClick=${() => send("run_schedule")}>
            Run now
          </button>
        </span>
      </div>
      ${s.blocked && html`<p class="problem">${name} cannot start: ${s.blocked}.</p>`}
      ${problem && html`<p class="problem" role="alert">${problem}</p>`}
      ${
        open &&
        html`<${ScheduleDetails} workspace=${workspace} name=${name} schedule=${s} done=${done} />`
      }
    </div>
  `;
}

/** Describes who paused a schedule, when and why. */
function pausedLabel({ pausedBy, pausedAt, reason, timezone }) {
  return `paused${pausedBy ? ` by ${pausedBy}` : ""}${pausedAt ? `, ${dueTime(pausedAt, timezone)}` : ""}${reason ? `: ${reason}` : ""}`;
}

const workflowURL = ({ module, target }) => href("workflows", [module, target]);

/** Returns what a schedule runs: a crontab command or a workflow. */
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

/** A marker for each recent due time, showing the state of its run or that it was skipped. */
function RecentRuns({ past, older, runs, zone }) {
  const last = past.findLast((p) => p.runId);
  return html`
    <span class="past" data-label="Latest runs" onKeyDown=${focusWithArrowKeys}>
      ${past.slice(-12).map((p) => {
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

/** The next due times, and the outcomes of the recent ones. */
function ScheduleDetails({ workspace, name, schedule, done }) {
  const next =
    useLive(`/api/schedule_times?${new URLSearchParams({ workspaceId: workspace, name })}`, 10_000)
      .value?.times ?? [];
  return html`
    <div class="times">
      <div>
        <h3>Definition</h3>
        <p><a href=${workflowURL(schedule)}>${schedule.module}/${schedule.target}</a></p>
        ${schedule.cron && html`<p><code>${schedule.cron}</code></p>`}
      </div>
      <div>
        <h3>Next</h3>
        ${
          schedule.paused
            ? html`<p class="muted">None while the schedule is paused.</p>`
            : next.slice(0, 8).map(
                (at) => html`
                  <p key=${at}>${dueTime(new Date(at).getTime(), schedule.timezone)}</p>
                `,
              )
        }
      </div>
      <div>
        <h3>Latest</h3>
        ${schedule.past.length === 0 && html`<p class="muted">No scheduled runs yet.</p>`}
        ${schedule.past
          .slice(-8)
          .reverse()
          .map(
            (p) => html`
              <p key=${p.at}>
                ${
                  p.runId
                    ? html`
                      <a href=${href("run", [p.runId])}>${dueTime(p.at, schedule.timezone)}</a>
                    `
                    : html`
                      ${dueTime(p.at, schedule.timezone)}${" "}
                      <span class="muted">no run: ${p.skipped}</span>
                    `
                }
              </p>
            `,
          )}
      </div>
      <${EditSchedule} workspace=${workspace} name=${name} schedule=${schedule} done=${done} />
    </div>
  `;
}
