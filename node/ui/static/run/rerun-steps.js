// Runs all steps again that have failed in the same way.

import { insist } from "../api.js";
import { each } from "../pages/bulk-actions.js";
import { useLack } from "../permissions.js";
import { count } from "../format.js";
import { html, useState } from "../view.js";

const MANY = 10; // steps of which a person is asked first

export function Again({ workspace, run, steps }) {
  const [said, say] = useState("");
  const [busy, setBusy] = useState(false);
  const lack = useLack("submit");
  const act = async () => {
    if (steps.length >= MANY && !confirm(`Run ${count(steps.length, "step")} again?`)) return;
    setBusy(true);
    const errors = await each(
      steps.map((step) => ({ runId: `${run}:${step.number}` })),
      ({ runId }) => insist("/api/rerun_step", { workspaceId: workspace, stepId: runId }),
    );
    setBusy(false);
    say(
      errors.length > 0
        ? `${count(errors.length, "step")} could not be run again. ${errors[0]}`
        : "",
    );
  };
  return html`
    <button
      disabled=${busy || lack !== ""}
      title=${lack || "What the workflow itself made of them stays as it is"}
      onClick=${act}
    >
      Run these ${steps.length.toLocaleString("en")} again
    </button>
    ${said && html`<span class="problem" role="alert">${said}</span>`}
  `;
}
