// Actions on the selected runs.

import { errorMessage, post, postIdempotent } from "../api.js";
import { dismissRuns } from "../bulk/change.js";
import { confirmAction } from "../dialog.js";
import { count } from "../format.js";
import { useDeniedReason } from "../permissions.js";
import { href } from "../router.js";
import { confirmFileRuns, confirmRerun } from "../run/confirm-rerun.js";
import { undoable } from "../toasts.js";
import { html, useState } from "../view.js";

const ACTIVE_STATES = ["queued", "running", "waiting"];
const CONCURRENCY = 6;
const CONFIRM_THRESHOLD = 10; // fewer runs are cancelled after an undo window instead

/**
 * Applies an action to each run, with limited concurrency, and returns the error messages. A
 * failure does not stop the others.
 */
export async function tryEachRun(runs, action) {
  const queue = [...runs];
  const errors = [];
  const worker = async () => {
    for (let run = queue.shift(); run; run = queue.shift()) {
      try {
        await action(run);
      } catch (error) {
        // Only the first message is shown.
        if (error.outcome === "unknown") errors.unshift(`${run.runId}: ${error.message}`);
        else errors.push(`${run.runId}: ${error.message}`);
      }
    }
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, worker));
  return errors;
}

/** Like tryEachRun, but throws if any action failed, and otherwise returns true. */
async function forEachRun(runs, action) {
  const errors = await tryEachRun(runs, action);
  if (errors.length > 0) {
    throw new Error(`${count(errors.length, "run")} could not be updated. ${errors[0]}`);
  }
  return true;
}

/**
 * Returns the finished runs, excluding child runs that a selected parent will call again.
 * @param {API["RunSummary"][]} runs
 */
export function rerunnable(runs) {
  const finished = runs.filter((r) => !ACTIVE_STATES.includes(r.status));
  const ids = new Set(finished.map((r) => r.runId));
  return finished.filter((r) => !ids.has(r.parent ?? ""));
}

/** @param {API["RunSummary"][]} runs */
function confirmRunAgain(runs) {
  const completed = runs.filter((run) => run.status === "completed").length;
  const label = `Run ${count(runs.length, "run")} again`;
  const details = [
    completed > 0 && `${count(completed, "run has", "runs have")} already completed.`,
    "Each workflow starts from the beginning, and repeats its side effects. Unless it is durable, so do the steps that succeeded. A durable one keeps their results, even those of earlier code.",
  ];
  return confirmAction("Run again", `${label}?`, details.filter(Boolean).join("\n\n"));
}

/** @param {Props<{ runs: API["RunSummary"][] }>} props */
export function BulkActions({ workspace, runs, done }) {
  const [busy, setBusy] = useState(false);
  const [problem, setProblem] = useState("");
  const active = runs.filter((r) => ACTIVE_STATES.includes(r.status));
  const finished = rerunnable(runs);
  const failed = runs.filter((r) => ["failed", "abandoned"].includes(r.status) && !r.dismissed);
  const dismiss = () =>
    dismissRuns(
      workspace,
      failed.map((r) => r.runId),
    );
  const denied = useDeniedReason("submit");
  const [older, newer] = [...runs].sort((a, b) => a.createdAt - b.createdAt);
  const runAction = async (action) => {
    setBusy(true);
    setProblem("");
    try {
      if (await action()) done();
    } catch (error) {
      setProblem(errorMessage(error));
    }
    setBusy(false);
  };
  const cancelAll = async () => {
    const cancelActive = () => forEachRun(active, cancel);
    if (active.length < CONFIRM_THRESHOLD) {
      runAction(() => undoable(`Cancelling ${count(active.length, "run")}`, cancelActive));
    } else if (
      await confirmAction(
        "Cancel the runs",
        `Cancel ${active.length} runs?`,
        "Their progress will be lost.",
        "Keep them",
      )
    ) {
      runAction(cancelActive);
    }
  };
  const cancel = (run) =>
    post("/api/cancel_execution", { workspaceId: workspace, executionId: run.executionId });
  const rerun = async (run) =>
    (await confirmRerun(workspace, run.runId, 1, { inBulk: true })) &&
    postIdempotent("/api/rerun_step", { workspaceId: workspace, stepId: `${run.runId}:1` });
  const rerunAll = async () =>
    (await confirmFileRuns(finished)) &&
    (await confirmRunAgain(finished)) &&
    runAction(() => forEachRun(finished, rerun));
  return html`
    <div class="selected" role="toolbar" aria-label="Selected runs">
      <b>${count(runs.length, "run")} selected</b>
      <button
        disabled=${busy || denied !== "" || active.length === 0}
        title=${denied}
        onClick=${cancelAll}
      >
        Cancel ${active.length || ""}
      </button>
      <button
        disabled=${busy || denied !== "" || finished.length === 0}
        title=${denied}
        onClick=${rerunAll}
      >
        Run ${finished.length || ""} again
      </button>
      ${
        failed.length > 0 &&
        html`
          <button disabled=${busy || denied !== ""} title=${denied} onClick=${() => runAction(() => undoable(`Dismissing ${count(failed.length, "run")}`, dismiss))}>
            Dismiss ${failed.length}
          </button>
        `
      }
      ${
        runs.length === 2 &&
        html`
          <a class="button" href=${href("compare", [newer.runId], { with: older.runId })}>
            Compare
          </a>
        `
      }
      ${problem && html`<span class="problem" role="alert">${problem}</span>`}
    </div>
  `;
}
