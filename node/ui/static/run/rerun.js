// Reruns steps, after asking for confirmation wherever that could repeat side effects unexpectedly.

import { get, postIdempotent, topic } from "../api.js";
import { confirmAction } from "../dialog.js";
import { count } from "../format.js";
import { tryEachRun } from "../pages/bulk-actions.js";
import { confirmDifferences, confirmFileRuns, confirmRerun } from "./confirm-rerun.js";
import { outcome } from "./details.js";

const postRerun = (workspaceId, stepId, options = {}) =>
  postIdempotent("/api/rerun_step", { workspaceId, stepId, ...options });

/** Returns whether retrying the workflow keeps the results of the steps that succeeded. */
export const canResume = (model) => model.metadata.resumes && model.root.state !== "completed";

/** Reruns the workflow within its run. */
export async function rerunWorkflow(workspace, run, model) {
  if (!(await confirmFileRuns([model.metadata]))) return;
  const repeated = model.repeatableSteps + Number(model.root.state === "completed");
  if (
    repeated > 0 &&
    !(await confirmAction(
      "Run again",
      "Repeat steps that succeeded?",
      `The workflow restarts from the beginning, ` +
        `so ${count(repeated, "step")} that succeeded may run again.`,
    ))
  ) {
    return;
  }
  if (await confirmDifferences(workspace, run)) await rerunStep(workspace, run, model.root);
}

/** Returns whether a strict run has stopped before a call that differs from an earlier one. */
export const wasStopped = (model) => model.root.last.error?.type === "NondeterminismError";

/** Resumes a stopped run with the deployed code that made its earlier calls. */
export const rerunWithOldCode = (workspace, run) =>
  postRerun(workspace, `${run}:1`, { sameVersion: true });

/** Returns the message of the error with which a run has stopped. */
async function stopMessage(workspace, run) {
  const root = await get(topic("workspaces", workspace, "runs", run, "steps", 1));
  const last = Object.values(root.executions).at(-1);
  return outcome(last?.result).error.message;
}

/** Returns the ID of the rollback at whose bad results a run has stopped, if any. */
const rollbackOf = (message) => /--accept (D\w+) --repeat-steps/.exec(message)?.[1];

/** Returns whether a stopped run would have used a result of a version that was rolled back. */
export const hasBadResults = (model) =>
  / a result of version \d+ of \S+, which was rolled back/.test(
    model.root.last.error?.message ?? "",
  );

/** Resumes such a run with those results. */
export async function keepBadResults(workspace, run) {
  const id = rollbackOf(await stopMessage(workspace, run));
  const details = "The run continues with the results of the version that was rolled back.";
  if (await confirmAction("Keep the results", "Keep the results?", details)) {
    await postRerun(workspace, `${run}:1`, { reuse: [id] });
  }
}

/** @param {string} message */
const recomputationIn = (message) =>
  message.match(/^(Recomputing runs|It keeps|It does not) .*/gm)?.join("\n\n") ??
  "The steps with those results run again. If the run is not durable, so do its other steps.";

/**
 * Says which steps of such a run a recomputation repeats.
 * @param {string} workspace
 * @param {string} run
 */
export const describeRecomputation = async (workspace, run) =>
  recomputationIn(await stopMessage(workspace, run));

/** Resumes such a run, and runs the steps with those results again. */
export async function recomputeBadResults(workspace, run) {
  const message = await stopMessage(workspace, run);
  const details = recomputationIn(message);
  if (await confirmAction("Recompute", "Recompute the results?", details)) {
    await postRerun(workspace, `${run}:1`, { accept: [rollbackOf(message)], repeatSteps: true });
  }
}

/** Resumes a stopped run, and gives the call that differs the result that its error offers. */
export async function reuseResult(workspace, run) {
  const message = await stopMessage(workspace, run);
  const step = /earlier result with .*--reuse (\w+:\d+)/.exec(message)?.[1];
  if (!step) throw new Error("No earlier result fits the call at which this run has stopped.");
  const details = `The new call will not run, and gets the result of step ${step}.`;
  if (await confirmAction("Reuse the result", "Reuse the earlier result?", details)) {
    await postRerun(workspace, `${run}:1`, { reuse: [step] });
  }
}

/** Resumes a stopped run, and lets it make the one call that its error shows. */
export async function acceptDifference(workspace, run) {
  const id = /--accept (i?\d+-\w+)/.exec(await stopMessage(workspace, run))?.[1];
  if (!id) throw new Error("This difference cannot be accepted on its own.");
  const details = "The call in the error will run, even if it repeats an effect.";
  if (await confirmAction("Accept", "Accept this difference?", details)) {
    await postRerun(workspace, `${run}:1`, { accept: [id] });
  }
}

/** Resumes a stopped run, and lets it make the calls that differ. */
export async function acceptChanges(workspace, run) {
  const details = "The new calls will run, even if they repeat calls that have succeeded.";
  if (await confirmAction("Accept", "Accept the changes?", details)) {
    await postRerun(workspace, `${run}:1`, { acceptChanges: true });
  }
}

export async function rerunStep(workspace, run, step) {
  const [question, details] =
    step.items > 1
      ? [
          `Run the whole batch of ${count(step.items, "item")} again?`,
          "This includes the items that succeeded. To rerun a single failed item, select its step.",
        ]
      : ["Repeat 1 step that succeeded?", `${step.call} runs again, with its side effects.`];
  const isRepetition = step.number > 1 && step.state === "completed";
  if (isRepetition && !(await confirmAction("Run again", question, details))) return;
  if (await confirmRerun(workspace, run, step.number)) {
    await postRerun(workspace, `${run}:${step.number}`);
  }
}

/** Reruns several steps. If some are refused, it tries the others before it throws. */
export async function rerunSteps(workspace, run, steps) {
  const details = "Whatever they did before their errors happens again.";
  if (!(await confirmAction("Run again", `Run ${count(steps.length, "step")} again?`, details)))
    return;
  const errors = await tryEachRun(
    steps.map((step) => ({ runId: `${run}:${step.number}` })),
    ({ runId }) => postRerun(workspace, runId),
  );
  if (errors.length > 0) {
    throw new Error(`${count(errors.length, "step")} could not be rerun. ${errors[0]}`);
  }
}
