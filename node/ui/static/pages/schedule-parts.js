// What the list of schedules and the page of a schedule or backfill have in common.

import { errorMessage, postIdempotent, topic } from "../api.js";
import { now } from "../connection.js";
import { describeTiming } from "../cron.js";
import { count, dueTime, duration, userName } from "../format.js";
import { useLive } from "../live.js";
import { useDeniedReason } from "../permissions.js";
import { href } from "../router.js";
import { valueText } from "../values.js";
import { html } from "../view.js";
import { NON_WORKING_DAY_LABELS } from "./calendars.js";

export const scheduleURL = (name) => href("schedules", [], { name });
export const workflowURL = ({ module, target }) => href("workflows", [module, target]);

/**
 * Returns the path of the document with one schedule, and the status of its latest runs.
 * @returns {`${TopicPath<["workspaces", string, "schedules"]>}?${string}`}
 */
export function scheduleTopic(workspace, name) {
  return `${topic("workspaces", workspace, "schedules")}?${new URLSearchParams({ name })}`;
}

const isFinished = ({ done, failed, total }) => done + failed.length === total;

/**
 * Formats a schedule's arguments with their names, and omits those that it leaves at the default.
 * @param {API["Schedule"]} schedule
 * @param {API["Parameter"][]} [parameters]
 */
export function argumentsText(schedule, parameters) {
  const names = schedule.argumentNames ?? parameters?.map((p) => p.name);
  const prefix = (i) => (names?.[i] ? `${names[i]}=` : "");
  return schedule.arguments
    .flatMap((v, i) => (Object(v.data).type === "default" ? [] : prefix(i) + valueText(v, "…")))
    .join(", ");
}

/**
 * The arguments of a schedule, if it has any. Those of a backfill differ from run to run.
 * @param {Props<{ schedule: API["Schedule"] }>} props
 */
export function Arguments({ workspace, schedule: s }) {
  const isShown = s.arguments.length > 0 && (!s.each || s.each.schedule);
  const path = topic("workspaces", workspace, "manifests");
  const manifests = useLive(isShown ? path : "", 60_000).value;
  const text = isShown && argumentsText(s, manifests?.[s.module]?.[s.target]?.parameters);
  return text && html`<code class="muted schedule-arguments" title=${text}>${text}</code>`;
}

/**
 * When a schedule is due, or what a backfill runs for.
 * @param {Props<{ schedule: API["Schedule"] }>} props
 */
export function Timing({ schedule: s }) {
  if (s.each?.schedule) {
    return html`Backfill of <a href=${scheduleURL(s.each.schedule)}>${s.each.schedule}</a>`;
  }
  if (s.each?.periods) return html`Backfill of periods`;
  if (s.each) return html`Backfill of each ${s.each.argument}`;
  return html`
    ${describeTiming(s)}
    ${s.cron && html` <span class="muted">${s.timezone}</span>`}
    ${
      s.calendar &&
      html`
        <span class="muted calendar">
          ${" "}calendar ${s.calendar}
          ${s.freeDay === "skip" ? "" : `, ${NON_WORKING_DAY_LABELS[s.freeDay]}`}
        </span>
      `
    }
  `;
}

/**
 * The outcomes of a backfill's values.
 * @param {Props<{ each: API["Each"] }>} props
 */
export function Progress({ each: { done, total, running, failed } }) {
  return html`
    <span>
      ${done} of ${total} succeeded${running > 0 && `, ${running} running`}
      ${failed.length > 0 && html`, <b class="failed-count">${failed.length} failed</b>`}
    </span>
  `;
}

/**
 * When a schedule starts its next run, or why it does not.
 * @param {Props<{ schedule: API["Schedule"] }>} props
 */
export function NextRun({ schedule: s, workspacePaused }) {
  const describe = () => {
    if (s.each && isFinished(s.each)) return "finished";
    if (s.paused)
      return `none: paused${s.pausedBy ? ` by ${userName(s.pausedBy)}` : ""}${s.reason ? `: ${s.reason}` : ""}`;
    if (workspacePaused) return "paused with the workspace";
    if (s.stranded) {
      return html`
        <a class="wait" href=${href("run", [s.stranded.runId])} title=${s.stranded.reason}>
          its run is waiting
        </a>
      `;
    }
    if (s.each) return "in progress";
    return s.next ? dueTime(s.next, s.timezone) : "none scheduled";
  };
  const title = s.pausedAt
    ? `Paused since ${dueTime(s.pausedAt, s.timezone)}`
    : s.next && `in ${duration(Math.max(0, s.next - now.value))}`;
  return html`
    <span class=${s.paused || workspacePaused ? "wait next-time" : "next-time"} data-label="Next run" title=${title}>
      ${describe()}
    </span>
  `;
}

/**
 * Pause or Resume and, unless pauseOnly is set, Run now for a schedule or Retry failed for a backfill.
 * @param {Props<{ schedule: API["Schedule"] }>} props
 */
export function ScheduleButtons({ workspace, name, schedule: s, done, onProblem, pauseOnly }) {
  const denied = useDeniedReason("submit");
  const send = async (endpoint) => {
    onProblem("");
    try {
      const response = await postIdempotent(`/api/${endpoint}`, { workspaceId: workspace, name });
      if (response?.runId) location.hash = href("run", [response.runId]);
      done();
    } catch (error) {
      onProblem(errorMessage(error));
    }
  };
  const button = (key, text, endpoint, title = "") => html`
    <button key=${key} disabled=${denied !== ""} title=${denied || title} onClick=${() => send(endpoint)}>
      ${text}
    </button>
  `;
  const failures = s.each?.failed.length ?? 0;
  return [
    s.paused
      ? button("pause", "Resume", "resume_schedule")
      : !(s.each && isFinished(s.each)) && button("pause", "Pause", "pause_schedule"),
    !pauseOnly && !s.each && button("run", "Run now", "run_schedule"),
    !pauseOnly &&
      failures > 0 &&
      button("run", "Retry failed", "run_schedule", `Starts ${count(failures, "new run")}`),
  ];
}

/**
 * What keeps a schedule from working as intended, and the error of the last action.
 * @param {Props<{ schedule: API["Schedule"] }>} props
 */
export function Notices({ name, schedule: s, problem }) {
  return html`
    ${s.blocked && html`<p class="problem">${name} cannot start: ${s.blocked}.</p>`}
    ${s.note && html`<p class="muted schedule-note">Note: ${s.note}.</p>`}
    ${problem && html`<p class="problem" role="alert">${problem}</p>`}
  `;
}
