// Reports what a change of code or variables means for the runs that are queued.

import { BulkButton } from "../bulk/button.js";
import { warning } from "../changes.js";
import { count } from "../format.js";
import { html } from "../view.js";

/**
 * Returns lines for a Report.
 * @param {string} workspace
 * @param {Reply<"/api/rollback", "post">["queued"]} queued
 */
export function queuedReport(workspace, queued) {
  const { moved = 0, movable = 0, staying } = queued ?? {};
  return [
    moved > 0 && `${count(moved, "queued run")} will start with this change.`,
    movable > 0 && {
      ...warning(`${count(movable, "queued run")} will keep older code or variables.`),
      control: html`
        <${BulkButton} workspace=${workspace} action="move" filter=${{}} subject="All queued runs">
          Move to current code
        <//>
      `,
    },
    ...(staying ?? []).map(({ count: runs, runId, reason }) =>
      warning(
        `${count(runs, "queued run")} cannot move, ${runs > 1 ? "such as " : ""}${runId}: ${reason}.`,
      ),
    ),
  ].filter(Boolean);
}
