// Fetches the node's report of what a change has done to schedules and triggers.

import { post } from "../api.js";
import { warning } from "../changes.js";

/** @param {RequestBody<"/api/compare_automation">} body */
const compare = (body) => post("/api/compare_automation", body).catch(() => null);

/**
 * Call this before a change. It resolves to a function that fetches the lines of the report
 * afterwards, given the field resumed of the response to a rollback. Neither rejects.
 */
export async function prepareReport(workspaceId) {
  const before = await compare({ workspaceId });
  return async (resumed) => {
    const names = { resumedSchedules: resumed?.schedules, resumedTriggers: resumed?.triggers };
    const after = before && (await compare({ workspaceId, snapshot: before.snapshot, ...names }));
    if (after) return after.lines.map(formatLine);
    return [warning("schedules and triggers could not be compared. Check them under Automation.")];
  };
}

/** @param {API["ReportLine"]} line */
function formatLine(line) {
  const text = line.text.replace(/\.?$/, ".");
  return line.warning ? warning(text) : text[0].toUpperCase() + text.slice(1);
}
