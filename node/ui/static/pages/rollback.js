// Rolls a deployment back to an earlier version.

import { errorMessage, get, post, postIdempotent, topic } from "../api.js";
import { warning } from "../changes.js";
import { showDialog } from "../dialog.js";
import { html, useEffect, useState } from "../view.js";
import { prepareReport } from "./automation-report.js";
import { queuedReport } from "./queued-report.js";
import { movedReport, startedReport } from "./started-runs.js";

/** How long a node may take to import a version, in ms. */
const IMPORT_TIMEOUT = 10 * 60_000;

/** An action for useChanges. It fails unless expects is still the current version. */
export async function rollBack({ workspace, name, version, expects }, showProgress) {
  const answer = await showDialog({
    action: "Roll back",
    question: `Roll ${name} back to version ${version}?`,
    details:
      "Runs will use its code. A run stops before it reuses a result that a later version has computed with other code.",
    fields: html`
      <${Comparison} workspace=${workspace} name=${name} version=${version} />
      ${checkbox("moveQueued", "Move the runs that have not started")}
      ${checkbox("moveStarted", "With them, move the runs that have started")}
    `,
  });
  if (!answer) return null;
  showProgress(`A node is importing version ${version} of ${name}…`);
  const report = await prepareReport(workspace);
  const request = {
    workspaceId: workspace,
    name,
    version,
    expects,
    ...(!answer.has("moveQueued") && { keepQueued: true }),
    ...(answer.has("moveQueued") && !answer.has("moveStarted") && { moveStarted: false }),
  };
  const deployed = await sendRollback(request, { confirmRenames: true });
  if (!deployed) return null;
  const lines = await report(deployed.resumed);
  // Runs between retries are in both counts, and the button for started runs moves them too.
  const moved = deployed.movedStarted;
  const started = moved?.before ?? deployed.started;
  const queued = started?.movable ? { ...deployed.queued, movable: 0 } : deployed.queued;
  return [
    `New runs use version ${deployed.version} of ${name}, which restores the code of version ${version}.`,
    ...queuedReport(workspace, queued),
    ...(moved?.before ? movedReport(moved, "restored") : startedReport(deployed.started)),
    ...(deployed.settings ?? []).map(settingLine),
    ...(deployed.warnings ?? []).map(warning),
    ...(lines.length > 0 ? lines : ["No schedule or trigger was added or removed."]),
  ];
}

/** Sends a rollback, and asks for each decision that the node needs. Resolves to null if one is declined. */
async function sendRollback(request, renames) {
  try {
    return await postIdempotent("/api/rollback", { ...request, ...renames }, IMPORT_TIMEOUT);
  } catch (error) {
    if (error.code === "variables_changed") {
      const confirmed = await showDialog({
        action: "Change the variables",
        question: "Roll back the variables in pyproject.toml too?",
        details: Object.entries(error.details)
          .map(([name, change]) => `${name} changes ${change}.`)
          .join("\n\n"),
      });
      return confirmed ? sendRollback({ ...request, changeVariables: true }, renames) : null;
    }
    if (error.code === "keys_changed") {
      const confirmed = await showDialog({
        action: "Change the keys",
        question: "Roll back with other once= keys?",
        details: `Recorded effects can run again, because ${Object.values(error.details).join(", and ")}.`,
      });
      const changeKeys = [...(request.changeKeys ?? []), ...Object.keys(error.details)];
      return confirmed ? sendRollback({ ...request, changeKeys }, renames) : null;
    }
    if (error.code !== "trigger_renamed") throw error;
    const path = topic("workspaces", request.workspaceId, "triggers");
    const choice = await showDialog({
      action: "Roll back",
      question: "Roll back with renamed triggers?",
      details: renameEffects(error.details, await get(path).catch(() => ({}))),
      fields: checkbox("carryOver", "Carry over the state and paused status"),
    });
    if (!choice) return null;
    return sendRollback(request, choice.has("carryOver") ? { carryOver: true } : {});
  }
}

const checkbox = (name, label) =>
  html`<label class="choice"><input type="checkbox" name=${name} defaultChecked />${label}</label>`;

/** The comparison needs an import of the version, which must not delay an urgent rollback. */
function Comparison({ workspace, name, version }) {
  const [lines, setLines] = useState(["Comparing the schedules and triggers of the versions…"]);
  useEffect(() => {
    post("/api/preview_rollback", { workspaceId: workspace, name, version }, IMPORT_TIMEOUT).then(
      (preview) => setLines(comparisonLines(preview)),
      (error) =>
        setLines([`The schedules and triggers could not be compared: ${errorMessage(error)}`]),
    );
  }, []);
  return html`<div role="status">${lines.map((line) => html`<p>${line}</p>`)}</div>`;
}

/** @param {API["RollbackPreview"]} preview */
export function comparisonLines({ schedules, triggers, settings = [] }) {
  /** @type {(kind: string, change: API["DeclarationChange"]) => string} */
  const describe = (kind, { name, before, after }) => {
    if (!before) return `Adds ${kind} ${name}: ${after}.`;
    if (!after) return `Removes ${kind} ${name}: ${before}.`;
    if (before === after) return `Changes the options of ${kind} ${name}.`;
    return `Changes ${kind} ${name} from ${before} to ${after}.`;
  };
  const lines = [
    ...schedules.map((change) => describe("schedule", change)),
    ...triggers.map((change) => describe("trigger", change)),
  ];
  return [
    ...(lines.length > 0 ? lines : ["No schedule or trigger changes."]),
    ...settings.map(settingLine),
  ];
}

/** @param {API["SettingChange"]} change */
function settingLine({ kind, name, before, after }) {
  const show = (value) =>
    value === null ? "not set" : kind === "variable" ? JSON.stringify(value) : value;
  if (before === after) return `The ${kind} ${name} stays ${show(after)}.`;
  return `The ${kind} ${name}: ${show(before)} → ${show(after)}.`;
}

/** renamed maps the new names of triggers to their old ones. */
function renameEffects(renamed, triggers) {
  const lines = Object.entries(renamed).map(([name, oldName]) => {
    const { source, paused } = triggers[oldName] ?? {};
    const effect = source?.skipExisting
      ? "unprocessed files will be skipped"
      : source?.kind === "finished"
        ? "its pending runs will be dropped"
        : "events that it has already processed may start another run";
    return (
      `Trigger ${name} appears to be ${oldName} under a new name. Without the old state, ${effect}` +
      `${paused ? ", and it will no longer be paused" : ""}.`
    );
  });
  return lines.join("\n\n");
}
