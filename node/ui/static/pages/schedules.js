// The schedules of the workspace, with their next and latest runs.

import { along } from "../arrow-keys.js";
import { insist, sentence, topic } from "../api.js";
import { now } from "../connection.js";
import { live, useLive } from "../live.js";
import { useLack } from "../permissions.js";
import { href } from "../router.js";
import { due, duration } from "../format.js";
import { html, useState } from "../view.js";
import { Ahead } from "./upcoming.js";
import { Calendars, FREE_DAYS } from "./calendars.js";
import { Change } from "./edit-schedule.js";

const MANY = 60; // schedules; of more than these, the states of older runs are not looked up, as each takes a request

export function Schedules({ workspace }) {
  const { value, problem, refresh } = useLive(topic("workspaces", workspace, "schedules"), 3000);
  const flows = useLive(topic("workspaces", workspace, "workflows"), 5000).value ?? {};
  const halted = useLive("/topics/workspaces", 10_000).value?.[workspace]?.state === "paused";
  const next = (s) => s.next ?? (s.paused ? Infinity : Number.MAX_VALUE); // what starts next is on top, what is paused at the end
  const rows = Object.entries(value ?? {}).sort(([a, x], [b, y]) =>
    next(x) === next(y) ? a.localeCompare(b) : next(x) - next(y),
  );
  return html`
    <div class="page">
      <div class="top">
        <h1>Schedules</h1>
        <span class="buttons">
          <a class="button" href=${href("triggers")}>Triggers</a>${" "}
          <${PauseAll} workspace=${workspace} />${" "}
          <${Add} flows=${flows} />
        </span>
      </div>
      ${problem && html`<p class="problem">${problem}</p>`}
      ${!halted && html`<${Ahead} workspace=${workspace} />`}
      ${
        value &&
        rows.length === 0 &&
        html`
          <p>
            Nothing is scheduled. This starts a workflow every night:${" "}
            <code>coflux schedules create NAME MODULE/WORKFLOW --cron "0 2 * * *"</code>
          </p>
        `
      }
      <div class="flows" role="list">
        ${rows.map(
          ([name, s]) => html`
            <${Schedule}
              key=${name}
              workspace=${workspace}
              name=${name}
              schedule=${s}
              runs=${flows[`${s.module}/${s.target}`]?.runs ?? []}
              whole=${rows.length <= MANY}
              halted=${halted}
              done=${refresh}
            />
          `,
        )}
      </div>
      <${Calendars} />
    </div>
  `;
}

/** Leads to the form of a workflow, where schedules are made. */
function Add({ flows }) {
  const names = Object.keys(flows).sort();
  const go = (event) => {
    location.hash = href("workflows", event.target.value.split(/\/(?=[^/]*$)/), {
      schedule: "new",
    });
  };
  return (
    names.length > 0 &&
    html`
      <select class="chip" aria-label="Add a schedule" value="" onChange=${go}>
        <option value="">Add a schedule</option>
        ${names.map((name) => html`<option key=${name}>${name}</option>`)}
      </select>
    `
  );
}

/** For maintenance: nothing new starts in the workspace, and a bar on each page says so until somebody ends it. */
function PauseAll({ workspace }) {
  const [problem, setProblem] = useState("");
  const lack = useLack("operate");
  const state = useLive("/topics/workspaces", 10_000).value?.[workspace]?.state;
  const pause = () =>
    insist("/api/pause_workspace", { workspaceId: workspace }).then(
      () => live("/topics/workspaces").refresh(),
      (error) => setProblem(sentence(error)),
    );
  return html`
    <span class="problem" role="alert">${problem}</span>${" "}
    ${
      state !== "paused" &&
      html`
        <button
          disabled=${lack !== ""}
          title=${
            lack ||
            "Nothing new starts in this workspace until somebody resumes it. What runs goes on"
          }
          onClick=${pause}
        >
          Pause all
        </button>
      `
    }
  `;
}

function Schedule({ workspace, name, schedule: s, runs, whole, halted, done }) {
  const [open, setOpen] = useState(false);
  const [problem, setProblem] = useState("");
  const lack = useLack("submit");
  const unknown =
    whole && s.past.some((p) => p.runId && !p.status && !runs.some((r) => r.runId === p.runId));
  const older = useLive(
    unknown
      ? `${topic("workspaces", workspace, "schedules")}?${new URLSearchParams({ name })}`
      : "",
    60_000,
  ).value?.[name]; // with the states of older runs
  const act = async (how) => {
    setProblem("");
    try {
      const reply = await insist(`/api/${how}`, { workspaceId: workspace, name });
      if (reply?.runId) location.hash = href("run", [reply.runId]);
      done();
    } catch (error) {
      setProblem(sentence(error));
    }
  };
  return html`
    <div role="listitem">
      <div class="flow schedule">
        <button class="link" aria-expanded=${open} onClick=${() => setOpen(!open)}>
          <b>${name}</b>
        </button>
        <a class="quiet about" href=${href("workflows", [s.module, s.target])}>${starts(s)}</a>
        <span class="timing">
          ${
            s.each
              ? `each ${s.each.argument}: ${s.each.done} of ${s.each.total} done`
              : s.cron
                ? html`<code>${s.cron}</code> <span class="quiet">${s.timezone}</span>`
                : `every ${duration(s.every).replace(/ 0 (s|min)$/, "")}`
          }
          ${
            s.calendar &&
            html`
              <span class="quiet calendar">
                calendar ${s.calendar}${s.freeDay === "skip" ? "" : `, ${FREE_DAYS[s.freeDay]}`}
              </span>
            `
          }
        </span>
        <${Past} past=${s.past} known=${older?.past ?? []} runs=${runs} zone=${s.timezone} />
        <span
          class=${s.paused || halted ? "wait next-time" : "next-time"}
          title=${s.next && `in ${duration(Math.max(0, s.next - now.value))}`}
        >
          ${
            s.paused
              ? paused(s)
              : halted
                ? "paused with the workspace"
                : s.stranded
                  ? html`
                    <a
                      class="wait"
                      href=${href("run", [s.stranded.runId])}
                      title=${s.stranded.reason}
                    >
                      its run waits
                    </a>
                  `
                  : s.next
                    ? due(s.next, s.timezone)
                    : "nothing is due"
          }
        </span>
        <span class="buttons">
          <button
            disabled=${lack !== ""}
            title=${lack}
            onClick=${() => act(s.paused ? "resume_schedule" : "pause_schedule")}
          >
            ${s.paused ? "Resume" : "Pause"}
          </button>
          <button disabled=${lack !== ""} title=${lack} onClick=${() => act("run_schedule")}>
            Run now
          </button>
        </span>
      </div>
      ${s.blocked && html`<p class="problem">${name} cannot start: ${s.blocked}.</p>`}
      ${problem && html`<p class="problem" role="alert">${problem}</p>`}
      ${open && html`<${Times} workspace=${workspace} name=${name} schedule=${s} done=${done} />`}
    </div>
  `;
}

/** Who has paused it, when, and why. */
function paused({ pausedBy, pausedAt, reason, timezone }) {
  return `paused${pausedBy ? ` by ${pausedBy}` : ""}${pausedAt ? `, ${due(pausedAt, timezone)}` : ""}${reason ? `: ${reason}` : ""}`;
}

/** What it starts: the command of a line of a crontab, or a workflow. */
function starts({ module, target, arguments: [first] }) {
  const command = module === "coflux.shell" && first?.data;
  return typeof command === "string"
    ? html`
      <code title=${command}>
        ${command.length > 60 ? `${command.slice(0, 57)}...` : command}
      </code>
    `
    : `${module}/${target}`;
}

/** The latest due times as marks: a run in the colour of its state, or that there was none. */
function Past({ past, known, runs, zone }) {
  const last = past.findLast((p) => p.runId);
  return html`
    <span class="past" onKeyDown=${along}>
      ${past.slice(-12).map((p) => {
        const status =
          p.status ??
          runs.find((r) => r.runId === p.runId)?.status ??
          known.find((k) => k.runId === p.runId)?.status ??
          (p.runId ? "unknown" : "cancelled");
        const text = `${due(p.at, zone)}: ${p.runId ? status.replace("unknown", "started") : `no run, ${p.skipped}`}`;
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

/** The next due times, and what became of the latest ones. */
function Times({ workspace, name, schedule, done }) {
  const next =
    useLive(`/api/schedule_times?${new URLSearchParams({ workspaceId: workspace, name })}`, 10_000)
      .value?.times ?? [];
  return html`
    <div class="times">
      <div>
        <h3>Next</h3>
        ${
          schedule.paused
            ? html`<p class="quiet">Nothing, while it is paused.</p>`
            : next
                .slice(0, 8)
                .map(
                  (at) => html`<p key=${at}>${due(new Date(at).getTime(), schedule.timezone)}</p>`,
                )
        }
      </div>
      <div>
        <h3>Latest</h3>
        ${schedule.past.length === 0 && html`<p class="quiet">It was not due yet.</p>`}
        ${schedule.past
          .slice(-8)
          .reverse()
          .map(
            (p) => html`
              <p key=${p.at}>
                ${
                  p.runId
                    ? html`<a href=${href("run", [p.runId])}>${due(p.at, schedule.timezone)}</a>`
                    : html`
                      ${due(p.at, schedule.timezone)}${" "}
                      <span class="quiet">no run: ${p.skipped}</span>
                    `
                }
              </p>
            `,
          )}
      </div>
      <${Change} workspace=${workspace} name=${name} schedule=${schedule} done=${done} />
    </div>
  `;
}
