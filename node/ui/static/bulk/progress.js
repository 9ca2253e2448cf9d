// The progress and the report of each bulk change, above every view.

import { confirmAction } from "../dialog.js";
import { focusContainer } from "../focus.js";
import { count } from "../format.js";
import { useLive } from "../live.js";
import { href, route, updateQuery } from "../router.js";
import { html } from "../view.js";
import { ACTIONS, BulkButton } from "./button.js";
import {
  bulkChanges,
  closeChange,
  importChanges,
  repeatSteps,
  resumeChange,
  stopChange,
} from "./change.js";

export function BulkProgress({ workspace }) {
  const workspaces = useLive("/topics/workspaces", 10_000).value;
  const otherName = ({ request: { workspaceId } }) =>
    workspaceId === workspace ? undefined : workspaces?.[workspaceId]?.name;
  const imported = importChanges(route.value.query.resume).filter(
    (c) =>
      c.workspace === workspace &&
      Object.hasOwn(ACTIONS, c.action) &&
      !bulkChanges.value.some((change) => change.firstCursor === c.cursor),
  );
  return (
    bulkChanges.value.length + imported.length > 0 &&
    html`
      <section class="bulk-changes" aria-label="Bulk changes">
        ${imported.map(offerToResume)}
        ${bulkChanges.value.map((change) => report(change, otherName(change)))}
      </section>
    `
  );
}

function offerToResume(change) {
  return html`
    <div key=${change.cursor}>
      <div class="summary">
        <p>
          <b>${ACTIONS[change.action].active} runs was interrupted on another node</b>${" "}
          <span class="muted">${change.subject}</span>
        </p>
        <${BulkButton} primary ...${change}>Resume<//>
      </div>
    </div>
  `;
}

/** workspace is the name of the change's workspace, unless that is the current one. */
function report(change, workspace) {
  const { request, subject, state, total, changed, skipped, problem } = change;
  const { active, past } = ACTIONS[request.action];
  const handled = skipped.reduce((sum, entry) => sum + entry.count, changed);
  const isActive = state === "running" || state === "stopping";
  const amount =
    changed >= total
      ? count(changed, "run")
      : `${changed.toLocaleString("en")} of ${count(total, "run")}`;
  const title = {
    running: `${active} ${count(total, "run")}`,
    stopping: "Stopping…",
    stopped: `Stopped: ${past.toLowerCase()} ${amount}`,
    done:
      changed === 0 && handled >= total ? `No run was ${past.toLowerCase()}` : `${past} ${amount}`,
  }[state];
  const close = () => {
    focusContainer(document.getElementById("main"));
    closeChange(change);
    if (route.value.query.resume) updateQuery({ resume: "" });
  };
  const risky = skipped.filter((entry) => entry.code === "repeats_steps");
  const riskyRuns = risky.reduce((sum, entry) => sum + entry.count, 0);
  const retryAnyway = async () => {
    const details = "Work that has already succeeded may be done again, with its side effects.";
    const question = `Retry ${count(riskyRuns, "skipped run")}?`;
    if (await confirmAction("Retry anyway", question, details)) repeatSteps(change);
  };
  return html`
    <div key=${change}>
      <div class="summary">
        <p>
          <b role="status">${title}</b>${" "}
          <span class="muted">${subject}${workspace && ` in ${workspace}`}</span>
        </p>
        ${
          state !== "done" &&
          html`
            <progress max=${total} value=${handled} aria-label="Progress"></progress>
            <button onClick=${() => (isActive ? stopChange(change) : resumeChange(change))}>
              ${isActive ? "Stop" : "Resume"}
            </button>
          `
        }
        ${!isActive && html`<button onClick=${close}>Close</button>`}
      </div>
      ${isActive && html`<p class="muted">${handled.toLocaleString("en")} so far. Keep this tab open.</p>`}
      ${
        problem &&
        html`
          <p class=${isActive ? "wait" : "problem"} role="alert">
            ${problem} ${isActive ? "Trying again…" : "Resuming does not repeat any run."}
          </p>
        `
      }
      ${change.archiveError && html`<p class="problem">Some runs are left out: ${change.archiveError}.</p>`}
      ${skipped.map(
        ({ reason, count: runs, runId, equalRunId }) => html`
          <p key=${reason} class="wait">
            Skipped ${count(runs, "run")}, ${runs > 1 && "such as "}
            <a class="inline" href=${href("run", [runId], workspace && { workspace })}>${runId}</a>: ${reason}.${" "}
            ${equalRunId && html`<a class="inline" href=${href("run", [equalRunId], workspace && { workspace })}>Open the run that succeeded</a>`}
          </p>
        `,
      )}
      ${
        state === "done" &&
        riskyRuns > 0 &&
        html`<button onClick=${retryAnyway}>Retry ${count(riskyRuns, "run")} anyway…</button>`
      }
      ${
        state === "done" &&
        handled < total &&
        html`
          <p class="muted">
            ${count(total - handled, "other run")} no longer matched, or had been ${past.toLowerCase()}${" "}
            by a request whose response was lost.
          </p>
        `
      }
    </div>
  `;
}
