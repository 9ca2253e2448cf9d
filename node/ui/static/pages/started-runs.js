// The started runs that a rollback has left on withdrawn versions, and the button that moves them.

import { post } from "../api.js";
import { mergeSkipped } from "../bulk/change.js";
import { warning } from "../changes.js";
import { count } from "../format.js";
import { href } from "../router.js";
import { html } from "../view.js";
import { leftBehind, versionsText } from "./started-text.js";

const BATCH_TIMEOUT = 10 * 60_000;

/**
 * Returns lines for the Report of a rollback.
 * @param {API["StartedRuns"]} [started]
 */
export function startedReport(started) {
  const runs = leftBehind(started);
  if (!started || runs === 0) return [];
  const subject = count(runs, "started run keeps", "started runs keep");
  return [warning(`${subject} ${versionsText(started.versions)}.`)];
}

/** An action for useChanges. */
export async function moveStarted({ workspace, name, version = undefined }, showProgress) {
  const send = (cursor) =>
    post("/api/move_started", { workspaceId: workspace, name, version, cursor }, BATCH_TIMEOUT);
  showProgress(`Moving the started runs of ${name}…`);
  let batch = await send(undefined);
  let { replayed, skipped } = batch;
  while (batch.cursor) {
    const progress = `${replayed.toLocaleString("en")} moved, ${batch.remaining.toLocaleString("en")} remaining`;
    showProgress(`Checking the replay of durable workflows: ${progress}. Keep this tab open.`);
    batch = await send(batch.cursor);
    replayed += batch.replayed;
    skipped = mergeSkipped(skipped, batch.skipped);
  }
  return movedReport({ ...batch, skipped }, version ? "current" : "restored");
}

/**
 * Returns lines for the Report of a move.
 * @param {API["MovedStarted"]} moved
 * @param {string} code describes the code to which the runs have moved
 */
export function movedReport({ started, skipped }, code) {
  const left = leftBehind(started);
  return [
    `The next attempts and calls of the started runs use the ${code} code${left ? `, except in ${count(left, "run")}` : ""}.`,
    "Retries still wait for their backoff. To start them earlier, use Retry now under Failures.",
    ...skipped.map(({ count: runs, runId, reason }) =>
      warning(
        `${count(runs, "durable workflow")} did not move, ${runs > 1 ? "such as " : ""}${runId}: ${reason}.`,
      ),
    ),
  ];
}

/**
 * A card for each deployment that has such runs. changes is the page's result of useChanges.
 * @param {Props<{ deployments: Record<string, API["Deployment"]> }>} props
 */
export function StartedRuns({ deployments, ...props }) {
  return Object.entries(deployments ?? {}).map(
    ([name, { started }]) =>
      started && html`<${Card} key=${name} name=${name} started=${started} ...${props} />`,
  );
}

/** @param {Props<{ started: API["StartedRuns"] }>} props */
function Card({ workspace, changes, name, started }) {
  const { versions, movable, moving, staying } = started;
  const total = leftBehind(started) + moving;
  return html`
    <div class="card advice">
      <div>
        <p><b>${count(total, "started run is", "started runs are")} still on ${versionsText(versions)} of ${name}, after the rollback.</b></p>
        ${
          movable > 0 &&
          html`
            <p>
              Unless you move them, their retries and calls keep using that code. A durable workflow${" "}
              moves only if its replay matches. ${changes.denied && "Moving them requires the worker role."}
            </p>
          `
        }
        ${moving > 0 && html`<p>${count(moving, "run")} will use the restored code after the attempts in progress.</p>`}
        ${staying.map(
          ({ code, count: runs, runId, reason }) => html`
            <p key=${code}>
              ${count(runs, "run")} cannot move, ${runs > 1 && "such as "}
              <a class="inline" href=${href("run", [runId])}>${runId}</a>: ${reason}.
            </p>
          `,
        )}
      </div>
      ${
        movable > 0 &&
        html`
          <button
            class="primary"
            disabled=${changes.denied !== ""}
            aria-disabled=${changes.report.busy}
            onClick=${() => changes.run((show) => moveStarted({ workspace, name }, show))}
          >
            Move ${count(movable, "run")} to the restored code
          </button>
        `
      }
    </div>
  `;
}
