// A run in a list.

import { now } from "../connection.js";
import {
  count,
  dueTime,
  duration,
  runName,
  timeAgo,
  timestamp,
  timeUntil,
  userName,
} from "../format.js";
import { stripColors } from "../log/ansi.js";
import { href } from "../router.js";
import { unhandledText } from "../run/unhandled-text.js";
import { html } from "../view.js";

/** The column headings above the rows. children precede them. */
export function RunHeadings({ children }) {
  return html`
    <div class="run-headings headings">
      ${children}
      <div aria-hidden="true">
        <span>Run</span>
        <span class="run-detail">Details</span>
        <span class="duration">Duration</span>
        <span class="created">Created</span>
      </div>
    </div>
  `;
}

/**
 * The row has a checkbox if onSelect is set.
 * @param {Props<{ run: API["RunSummary"] }>} props
 */
export function RunRow({ run, median, selected, onSelect }) {
  const finished = run.completedAt !== null;
  const isRetrying = run.retry && !finished && !run.question;
  return html`
    <div class=${selected ? "row is-selected" : "row"} role="listitem">
      ${
        onSelect &&
        html`
          <input
            type="checkbox"
            aria-label=${`Select run ${run.runId}`}
            checked=${selected}
            onChange=${() => onSelect([run], !selected)}
          />
        `
      }
      <a href=${href("run", [run.runId])}>
        <span class="run-name">
          <i
            class=${`state ${run.status}`}
            role="img"
            aria-label=${run.status}
            title=${run.status}
          ></i>
          <b>${runName(run)}</b>${" "}
          <span class="muted">
            ${run.arguments ?? ""}
            ${Object.entries(run.labels ?? {}).map((pair) => ` · ${pair.join("=")}`)}
            ${startedBy(run) && ` · ${startedBy(run)}`}
            ${run.dismissed && " · dismissed"}
            ${run.priority !== undefined && !finished && ` · priority ${run.priority}`}
          </span>
        </span>
        ${
          isRetrying
            ? html`<${Retry} retry=${run.retry} />`
            : html`<${Details} run=${run} median=${median} />`
        }
        <time
          class="muted"
          title=${`${run.runId}, created ${timestamp(run.createdAt)}${run.by || run.schedule ? ` by ${userName(run.by) ?? `schedule ${run.schedule}`}` : ""}`}
        >
          ${timeAgo(now.value - run.createdAt)}
        </time>
      </a>
    </div>
  `;
}

/**
 * The cells for the details and the duration.
 * @param {Props<{ run: API["RunSummary"] }>} props
 */
function Details({ run, median }) {
  const elapsed = (run.completedAt ?? now.value) - (run.rerunAt ?? run.createdAt);
  const idle = run.status === "queued" || run.status === "waiting"; // nothing is executing
  return html`
    <span
      class=${`run-detail ${run.question || run.event ? "wait" : run.status === "cancelled" ? "muted" : "bad"}`}
    >
      ${(run.cleanupDeadline && "Cleaning up") ?? run.question ?? (run.error && stripColors(run.error)) ?? unhandledText(run) ?? (run.event ? `Waiting for the event ${run.event}` : "")}
      ${run.call && html` <span class="muted" title=${run.call}>in ${run.call}</span>`}
    </span>
    ${
      run.startsAt
        ? html`
          <span class="duration muted" title=${`starts ${dueTime(run.startsAt)}`}>
            starts in ${duration(Math.max(0, run.startsAt - now.value))}
          </span>
        `
        : idle
          ? html`
            <span
              class="duration muted"
              title=${`Created or rerun ${duration(elapsed)} ago`}
            >
              ${run.cleanupDeadline ? "cleaning up" : run.event && !run.question ? "awaiting event" : run.status}
            </span>
          `
          : html`
            <${Duration}
              ms=${elapsed - (run.waitedMs ?? 0)}
              waited=${run.waitedMs ?? 0}
              median=${median}
            />
          `
    }
  `;
}

/**
 * Like Details, with the last error and the next attempt.
 * @param {Props<{ retry: API["RunRetry"] }>} props
 */
function Retry({ retry: { error, call, failures, nextAt, running } }) {
  return html`
    <span class="run-detail wait" title=${stripColors(error)}>
      ${stripColors(error)}
      ${call && html` <span class="muted" title=${call}>in ${call}</span>`}
    </span>
    <span class="duration muted" title=${`After ${count(failures, "failed attempt")}; due at ${timestamp(nextAt)}`}>
      retry ${running ? "running" : nextAt > now.value ? timeUntil(nextAt - now.value) : "queued"}
    </span>
  `;
}

/**
 * A run's execution time, with a bar that compares it to the workflow's median (the center mark).
 * The tooltip adds the time spent waiting.
 */
function Duration({ ms, waited, median }) {
  const tooltip = [
    median && `usually ${duration(median)}`,
    waited >= 1000 && `also waited ${duration(waited)}`,
  ]
    .filter(Boolean)
    .join("; ");
  return html`
    <span class="duration" title=${tooltip || null}>
      ${duration(ms)}
      <i class="vs-median" hidden=${!median}>
        <i style=${{ width: `${median ? Math.min(100, (50 * ms) / median) : 0}%` }}></i>
      </i>
    </span>
  `;
}

/**
 * Returns the user or schedule that started a run, unless the run's name already shows it.
 * @param {API["RunSummary"]} run
 */
function startedBy(run) {
  return (
    userName(run.by) ??
    ([runName(run), `${run.module}/${run.target}`].includes(run.schedule)
      ? ""
      : (run.schedule ?? ""))
  );
}
