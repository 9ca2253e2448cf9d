// What to do about bad code before retrying: roll back, and then move the started runs.

import { topic } from "../api.js";
import { Report, useChanges } from "../changes.js";
import { count } from "../format.js";
import { useLive } from "../live.js";
import { rollBack } from "../pages/rollback.js";
import { changedText } from "../pages/settings-list.js";
import { moveStarted, StartedRuns } from "../pages/started-runs.js";
import { html } from "../view.js";
import { isUrgent, moveAdvice, rollbackAdvice } from "./groups.js";

/**
 * Returns the cards with the advice for some groups, and the props for the buttons that retry them.
 * @param {string} workspace
 * @param {import("./groups.js").MergedGroup[]} groups
 */
export function useAdvice(workspace, groups) {
  const { value, refresh } = useLive(topic("workspaces", workspace, "deployments"), 5000);
  const deployments = value ?? {};
  const changes = useChanges("worker", refresh);
  const rollbacks = rollbackAdvice(groups)
    .filter(({ name }) => deployments[name])
    .map((advice) => ({ ...advice, primary: isUrgent(advice, groups, deployments[advice.name]) }));
  const moves = moveAdvice(groups, deployments);
  const shared = { workspace, changes };
  const cards = html`
    <${Report} changes=${changes} />
    <${StartedRuns} deployments=${deployments} ...${shared} />
    ${moves.map((advice) => html`<${Move} key=${advice.name} ...${advice} ...${shared} />`)}
    ${rollbacks.map((advice) => html`<${Rollback} key=${advice.name} deployment=${deployments[advice.name]} ...${advice} ...${shared} />`)}
  `;
  return {
    cards,
    // Until these changes have finished, a retry gets the bad code.
    disabled: changes.report.busy,
    primary:
      moves.length === 0 &&
      !groups.some((group) => group.stoppedByRollback) &&
      !rollbacks.some((advice) => advice.primary) &&
      !Object.values(deployments).some(({ started }) => started?.movable),
  };
}

/** @param {Props<{ deployment: API["Deployment"] }>} props */
function Rollback({ workspace, changes, deployment, primary, ...advice }) {
  const { name, version, groups, isCurrent, hasReturned } = advice;
  const began = version + 1;
  const current = deployment.version;
  const bad = deployment.versions.find((v) => v.version === began);
  const status =
    began === current
      ? "It is still current."
      : `The current version, ${current}, ${isCurrent ? "fails in the same way" : "has not failed in this way"}. The rollback also undoes the versions after ${began}.`;
  return html`
    <div class="card advice">
      <div>
        <p>
          <b>${count(groups, "group")} ${hasReturned ? "returned" : "began"} in version ${began} of ${name}${bad ? "," : "."}</b>${" "}
          ${bad && `deployed ${changedText(bad.createdAt, bad.createdBy)}. `}
          ${status} ${changes.denied && "Rolling back requires the worker role."}
        </p>
      </div>
      <button
        class=${primary ? "primary" : null}
        disabled=${changes.denied !== ""}
        aria-disabled=${changes.report.busy}
        onClick=${() => changes.run((show) => rollBack({ workspace, name, version, expects: current }, show))}
      >
        Roll back to version ${version}
      </button>
    </div>
  `;
}

function Move({ workspace, changes, name, version, calls }) {
  return html`
    <div class="card advice">
      <div>
        <p><b>${count(calls, "call is", "calls are")} retried with older code than version ${version} of ${name}.</b></p>
        <p>
          If that version fixes the error, move the started runs of all other versions to it.${" "}
          ${changes.denied && "That requires the worker role."}
        </p>
      </div>
      <button
        disabled=${changes.denied !== ""}
        aria-disabled=${changes.report.busy}
        onClick=${() => changes.run((show) => moveStarted({ workspace, name, version }, show))}
      >
        Move started runs to version ${version}
      </button>
    </div>
  `;
}
