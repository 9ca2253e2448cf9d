// Asks for confirmation before a rerun that would discard a failure that a durable workflow has
// handled, that would differ from the recorded calls, or that could process a file twice.

import { get, post, topic } from "../api.js";
import { confirmAction } from "../dialog.js";
import { count } from "../format.js";

/** Returns whether to proceed. In bulk, it throws for a run with an unknown outcome. */
export async function confirmRerun(workspace, run, step, { inBulk = false } = {}) {
  const observations = await get(
    topic("workspaces", workspace, "runs", run, "steps", step, "observations"),
  ).catch((error) => {
    if (inBulk) throw error;
    return null;
  });
  if (inBulk && observations?.unknownOutcome) {
    throw new Error("It has an unknown outcome: resolve that on the failures page first.");
  }
  const oldResults = !inBulk && observations?.oldResults;
  if (
    oldResults &&
    !(await confirmAction("Retry", "Retry with results of earlier code?", oldResults))
  )
    return false;
  if (!observations?.handledFailure || observations.strict) return true;
  return confirmAction(
    "Run again",
    "Discard a failure that the workflow has handled?",
    `In run ${run}, ${observations.handledFailure}. ` +
      "If that step succeeds now, the workflow may take a different branch. Any calls that it " +
      "made because of the failure are not undone.",
  );
}

/** Checks a rerun of a workflow, and shows how it would differ. Returns whether to proceed. */
export async function confirmDifferences(workspaceId, runId) {
  const request = { workspaceId, runId, rerun: true, onlyChanged: true };
  const check = await post("/api/check_run", request).catch(() => null);
  return (
    !check ||
    !["repeats", "differs"].includes(check.status) ||
    confirmAction("Run again", "Run it again with the changed code?", check.message)
  );
}

/** Asks for confirmation if a file trigger started any of the runs. Returns whether to proceed. */
export async function confirmFileRuns(runs) {
  const files = runs.filter((run) => run.labels?.trigger === "files").map((run) => run.labels.file);
  const name = (files.length === 1 && files[0]) || "a file";
  return (
    files.length === 0 ||
    confirmAction(
      "Retry",
      "Retry the run of a file?",
      `If ${name} has been corrected, the trigger starts a new run for it, ` +
        "and retrying the old run would process it twice.",
    )
  );
}

/**
 * Asks for confirmation if a rerun could repeat calls with unknown outcomes, which have no key to
 * prevent that. Returns whether to proceed.
 * @param {API["UnknownEffect"][]} effects
 */
export async function confirmUnknown(effects) {
  const calls = effects.filter(({ key, conflict }) => !key && !conflict).length;
  return (
    calls === 0 ||
    confirmAction(
      "Retry",
      `Retry with ${count(calls, "unknown outcome")}?`,
      "Unless the run is durable, it repeats calls that may have happened. Say first whether they did.",
    )
  );
}
