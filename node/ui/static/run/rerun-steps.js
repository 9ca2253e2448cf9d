// A button that reruns all steps that failed with the same error.

import { postIdempotent } from "../api.js";
import { count } from "../format.js";
import { tryEachRun } from "../pages/bulk-actions.js";
import { useDeniedReason } from "../permissions.js";
import { html, useState } from "../view.js";

const CONFIRM_THRESHOLD = 10; // number of steps that requires confirmation

export function RerunSteps({ workspace, run, steps }) {
  const [problem, setProblem] = useState("");
  const [busy, setBusy] = useState(false);
  const denied = useDeniedReason("submit");
  const rerun = async () => {
    if (
      steps.length >= CONFIRM_THRESHOLD &&
      !confirm(`Run ${count(steps.length, "step")} again?`)
    ) {
      return;
    }
    setBusy(true);
    const errors = await tryEachRun(
      steps.map((step) => ({ runId: `${run}:${step.number}` })),
      ({ runId }) => postIdempotent("/api/rerun_step", { workspaceId: workspace, stepId: runId }),
    );
    setBusy(false);
    setProblem(
      errors.length > 0 ? `${count(errors.length, "step")} could not be rerun. ${errors[0]}` : "",
    );
  };
  return html`
    <button
      disabled=${busy || denied !== ""}
      title=${denied || "The workflow's own outcome does not change"}
      onClick=${rerun}
    >
      Run these ${steps.length.toLocaleString("en")} again
    </button>
    ${problem && html`<span class="problem" role="alert">${problem}</span>`}
  `;
}
