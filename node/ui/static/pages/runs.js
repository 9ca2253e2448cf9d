// All runs: a histogram of the last day, one filter line, and rows that can be selected.

import { now } from "../connection.js";
import { parameters, parseFilter } from "../filter.js";
import { useLive } from "../live.js";
import { topic } from "../api.js";
import { href, refine } from "../router.js";
import { ago, clock, due, duration } from "../format.js";
import { html, useEffect, useMemo, useRef, useState } from "../view.js";
import { Failures } from "./failures.js";
import { Histogram } from "./histogram.js";
import { Line } from "./filter-bar.js";
import { Selected } from "./bulk-actions.js";
import { Welcome } from "./welcome.js";

const PAGE = 100;
const MOST = 500;

/** What the line selects, looked at anew each minute, as `since:2d` moves with the time. */
function useFilter(line) {
  const minute = Math.floor(now.value / 60_000);
  return useMemo(() => {
    try {
      return { filter: parseFilter(line, (minute + 1) * 60_000) };
    } catch (error) {
      return { mistake: error.message };
    }
  }, [line, minute]);
}

export function Runs({ workspace, query }) {
  const line = query.q ?? "";
  const { filter, mistake } = useFilter(line);
  const [limit, setLimit] = useState(PAGE);
  const [selected, setSelected] = useState(new Map());
  const search = new URLSearchParams({
    workspaceId: workspace,
    limit,
    ...(filter && parameters(filter)),
  });
  const { value, problem, refresh } = useLive(filter && `/api/runs?${search}`, 2000);
  const flows = useLive(topic("workspaces", workspace, "workflows"), 20_000).value;
  const count = new URLSearchParams({
    workspaceId: workspace,
    limit: 1,
    hours: 24,
    ...(filter?.workflow && { workflow: filter.workflow }),
  });
  const hours = useLive(`/api/runs?${count}`, 10_000).value?.hours; // counting takes longer than listing
  const last = useRef(null);
  if (value) last.current = value; // the old rows stay until the new ones are there
  const doc = last.current;
  const choose = (runs, on) =>
    setSelected(
      (old) =>
        new Map([
          ...[...old].filter(([id]) => !runs.some((r) => r.runId === id)),
          ...(on ? runs.map((r) => [r.runId, r]) : []),
        ]),
    );
  const row = (run) => html`
    <${Row}
      key=${run.runId}
      run=${run}
      median=${flows?.[`${run.module}/${run.target}`]?.medianMs}
      selected=${selected.has(run.runId)}
      choose=${choose}
    />
  `;
  const failures =
    filter?.statuses.length > 0 &&
    filter.statuses.every((state) => state === "failed" || state === "abandoned");
  useKeys();
  const fresh = useRef(false); // the steps stay until all are done and the person goes on
  if (value && flows && !line && value.runs.length === 0) fresh.current = true;
  if (fresh.current && !line) {
    return html`
      <div class="page"><h1>Runs</h1><${Welcome} workspace=${workspace} runs=${doc.runs} /></div>
    `;
  }
  const all = doc && doc.runs.length > 0 && doc.runs.every((r) => selected.has(r.runId));
  return html`
    <div class="page runs">
      <div class="top">
        <h1>Runs</h1>
        <a class="button" href=${href("workflows")}>Run a workflow</a>
      </div>
      ${hours && html`<${Histogram} hours=${hours} line=${line} filter=${filter} />`}
      <${Line} workspace=${workspace} line=${line} runs=${doc?.runs ?? []} flows=${flows} />
      ${(mistake || problem) && html`<p class="problem" role="alert">${mistake ?? problem}</p>`}
      ${
        selected.size > 0 &&
        html`
          <${Selected}
            workspace=${workspace}
            runs=${[...selected.values()].map(
              (r) => doc.runs.find((d) => d.runId === r.runId) ?? r,
            )}
            all=${all}
            choose=${() => setSelected(new Map(all ? [] : doc.runs.map((r) => [r.runId, r])))}
            done=${() => {
              setSelected(new Map());
              refresh();
            }}
          />
        `
      }
      <div class=${value ? "rows" : "rows old"} role="list">
        ${
          failures && doc
            ? html`
              <${Failures}
                runs=${doc.runs}
                more=${Boolean(doc.cursor)}
                selected=${selected}
                choose=${choose}
                row=${row}
              />
            `
            : doc?.runs.map(row)
        }
      </div>
      ${value?.runs.length === 0 && line && html`<p class="quiet">No run is like this.</p>`}
      ${
        doc?.cursor &&
        (limit < MOST
          ? html`
            <p><button onClick=${() => setLimit(Math.min(MOST, limit * 5))}>Show more</button></p>
          `
          : html`
            <p class="quiet">
              These are the newest ${MOST}. Add until: or another word to see older ones.
            </p>
          `)
      }
    </div>
  `;
}

function Row({ run, median, selected, choose }) {
  const over = run.completedAt !== null;
  const all = (over ? run.completedAt : now.value) - (run.rerunAt ?? run.createdAt);
  const idle = run.status === "queued" || run.status === "waiting"; // nothing of it runs
  return html`
    <div class=${selected ? "row chosen" : "row"} role="listitem">
      <input
        type="checkbox"
        aria-label=${`Select run ${run.runId}`}
        checked=${selected}
        onChange=${() => choose([run], !selected)}
      />
      <a href=${href("run", [run.runId])}>
        <span class="what">
          <i
            class=${`state ${run.status}`}
            role="img"
            aria-label=${run.status}
            title=${run.status}
          ></i>
          <b>${nameOf(run)}</b>${" "}
          <span class="quiet">
            ${run.arguments ?? ""}
            ${Object.entries(run.labels ?? {}).map((pair) => ` · ${pair.join("=")}`)}
            ${starterOf(run) && ` · ${starterOf(run)}`}
            ${run.priority !== undefined && !over && ` · priority ${run.priority}`}
          </span>
        </span>
        <span
          class=${`why ${run.question ? "wait" : run.status === "cancelled" ? "quiet" : "bad"}`}
        >
          ${run.question ?? run.error ?? ""}
          ${run.call && html` <span class="quiet" title=${run.call}>in ${run.call}</span>`}
        </span>
        ${
          run.startsAt
            ? html`
              <span class="took quiet" title=${`starts ${due(run.startsAt)}`}>
                in ${duration(Math.max(0, run.startsAt - now.value))}
              </span>
            `
            : idle
              ? html`
                <span
                  class="took quiet"
                  title=${
                    run.status === "queued"
                      ? "queued for so long"
                      : "started so long ago, and waits for an answer"
                  }
                >
                  waits ${ago(all)}
                </span>
              `
              : html`
                <${Took}
                  ms=${all - (run.waitedMs ?? 0)}
                  waited=${run.waitedMs ?? 0}
                  median=${median}
                />
              `
        }
        <time
          class="quiet"
          title=${`${run.runId}, started ${clock(run.createdAt)}${run.by || run.schedule ? ` by ${run.by ?? `schedule ${run.schedule}`}` : ""}`}
        >
          ${ago(now.value - run.createdAt)}
        </time>
      </a>
    </div>
  `;
}

/** For how long a run has worked, after it has waited for a while, and how that compares with the median of the workflow, which is the mark in the middle. */
function Took({ ms, waited, median }) {
  const said = [
    median && `usually ${duration(median)}`,
    waited >= 1000 && `waited ${duration(waited)} beside that`,
  ]
    .filter(Boolean)
    .join("; ");
  return html`
    <span class="took" title=${said || null}>
      ${waited >= 60_000 && html`<span class="quiet">${ago(waited)} +</span>`}
      ${duration(ms)}
      <i class="against" hidden=${!median}>
        <i style=${{ width: `${median ? Math.min(100, (50 * ms) / median) : 0}%` }}></i>
      </i>
    </span>
  `;
}

/** j and k go from row to row, x selects one, / goes to the filter. */
function useKeys() {
  useEffect(() => {
    const press = (event) => {
      if (
        event.ctrlKey ||
        event.metaKey ||
        event.altKey ||
        event.target.closest("input:not([type=checkbox]), textarea, select")
      ) {
        return;
      }
      const rows = [...document.querySelectorAll(".rows .row")];
      const at = rows.findIndex((row) => row.contains(document.activeElement));
      if (event.key === "j" || event.key === "k") {
        rows
          .at(event.key === "j" ? Math.min(at + 1, rows.length - 1) : Math.max(at - 1, 0))
          ?.querySelector("a, .alike")
          .focus();
      } else if (event.key === "x") {
        rows[at]?.querySelector("input").click();
      } else if (event.key === "/") {
        document.getElementById("filter").focus();
      } else {
        return;
      }
      event.preventDefault();
    };
    addEventListener("keydown", press);
    return () => removeEventListener("keydown", press);
  }, []);
}

/** All commands of a crontab are runs of one workflow, so they are called like their schedules. */
function nameOf(run) {
  return (run.module === "coflux.shell" && run.schedule) || run.target;
}

/** The person or schedule that has started a run, unless its name says so. */
function starterOf(run) {
  return (
    run.by ??
    ([nameOf(run), `${run.module}/${run.target}`].includes(run.schedule)
      ? ""
      : (run.schedule ?? ""))
  );
}
