// What can be done with several runs at once.

import { insist, post, sentence } from "../api.js";
import { later } from "../toasts.js";
import { useLack } from "../permissions.js";
import { href } from "../router.js";
import { mayForget } from "../run/confirm-rerun.js";
import { count } from "../format.js";
import { html, useState } from "../view.js";

const OPEN = ["queued", "running", "waiting"];
const AT_ONCE = 6;
const MANY = 10; // runs of which a person is asked first

/** Does something with each of the runs, some at a time. What fails does not stop the others. */
export async function each(runs, change) {
  const left = [...runs];
  const errors = [];
  const work = async () => {
    for (let run = left.shift(); run; run = left.shift()) {
      try {
        await change(run);
      } catch (error) {
        errors.push(`${run.runId}: ${error.message}`);
      }
    }
  };
  await Promise.all(Array.from({ length: AT_ONCE }, work));
  if (errors.length > 0) {
    throw new Error(`${count(errors.length, "run")} could not be changed. ${errors[0]}`);
  }
  return true;
}

/** Those of the runs to run again: what has ended, without the workflows that others of them call again. */
export function repeatable(runs) {
  const ended = runs.filter((r) => !OPEN.includes(r.status));
  const ids = new Set(ended.map((r) => r.runId));
  return ended.filter((r) => !ids.has(r.parent));
}

export function Selected({ workspace, runs, all, choose, done }) {
  const [busy, setBusy] = useState(false);
  const [problem, setProblem] = useState("");
  const open = runs.filter((r) => OPEN.includes(r.status));
  const ended = repeatable(runs);
  const lack = useLack("submit");
  const [older, newer] = [...runs].sort((a, b) => a.createdAt - b.createdAt);
  const act = async (ask) => {
    setBusy(true);
    setProblem("");
    try {
      if (await ask()) done();
    } catch (error) {
      setProblem(sentence(error));
    }
    setBusy(false);
  };
  const cancelAll = () => {
    const them = () => each(open, cancel);
    if (open.length < MANY) act(() => later(`Cancels ${count(open.length, "run")}`, them));
    else if (confirm(`Cancel ${open.length} runs? What they have done so far is lost.`)) act(them);
  };
  const cancel = (run) =>
    post("/api/cancel_execution", { workspaceId: workspace, executionId: run.executionId });
  const again = async (run) =>
    (await mayForget(workspace, run.runId, 1)) &&
    insist("/api/rerun_step", { workspaceId: workspace, stepId: `${run.runId}:1` });
  return html`
    <div class="selected" role="toolbar" aria-label="Selected runs">
      <label>
        <input type="checkbox" checked=${all} onChange=${choose} /> ${count(runs.length, "run")}${" "}
        selected
      </label>
      <button
        disabled=${busy || lack !== "" || open.length === 0}
        title=${lack}
        onClick=${cancelAll}
      >
        Cancel ${open.length || ""}
      </button>
      <button
        disabled=${busy || lack !== "" || ended.length === 0}
        title=${lack}
        onClick=${() =>
          (ended.length < MANY || confirm(`Run ${ended.length} runs again?`)) &&
          act(() => each(ended, again))}
      >
        Run ${ended.length || ""} again
      </button>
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
