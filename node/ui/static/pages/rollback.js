// Rolls a deployment back to an earlier version.

import { get, postIdempotent, topic } from "../api.js";
import { warning } from "../changes.js";
import { showDialog } from "../dialog.js";
import { html } from "../view.js";
import { prepareReport } from "./automation-report.js";
import { queuedReport } from "./queued-report.js";

/** How long a node may take to import a version, in ms. */
const IMPORT_TIMEOUT = 10 * 60_000;

/**
 * An action for useChanges. It fails unless expects is still the current version. modules are those
 * that the deployment serves now.
 */
export async function rollBack({ workspace, name, version, expects, modules }, showProgress) {
  const current = await readAutomation(workspace);
  const answer = await showDialog({
    action: "Roll back",
    question: `Roll ${name} back to version ${version}?`,
    details: rollbackEffects(version, modules, current),
    fields: checkbox("moveQueued", "Also move the runs that have not started"),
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
  };
  const send = (options) =>
    postIdempotent("/api/rollback", { ...request, ...options }, IMPORT_TIMEOUT);
  let deployed;
  try {
    deployed = await send({ confirmRenames: true });
  } catch (error) {
    if (error.code !== "trigger_renamed") throw error;
    const choice = await showDialog({
      action: "Roll back",
      question: "Roll back with renamed triggers?",
      details: renameEffects(error.details, (await readAutomation(workspace))?.triggers ?? {}),
      fields: checkbox("carryOver", "Carry over the state and paused status"),
    });
    if (!choice) return null;
    deployed = await send(choice.has("carryOver") ? { carryOver: true } : {});
  }
  const lines = await report(deployed.resumed);
  return [
    `New runs use version ${deployed.version} of ${name}, which restores the code of version ${version}.`,
    ...queuedReport(workspace, deployed.queued),
    ...(deployed.warnings ?? []).map(warning),
    ...(lines.length > 0 ? lines : ["No schedule or trigger was added or removed."]),
  ];
}

/** Fetches the schedules and triggers. Resolves to null if that fails. */
function readAutomation(workspace) {
  const read = async (name) => [name, await get(topic("workspaces", workspace, name))];
  return Promise.all(["schedules", "triggers"].map(read)).then(Object.fromEntries, () => null);
}

const checkbox = (name, label) =>
  html`<label class="choice"><input type="checkbox" name=${name} defaultChecked />${label}</label>`;

/** What an earlier version declares is known only after a node has imported it. */
function rollbackEffects(version, modules, automation) {
  const declared = [
    ...Object.entries(automation?.schedules ?? {})
      .filter(([, s]) => s.declared && modules.includes(s.module))
      .map(([schedule]) => `schedule ${schedule}`),
    ...Object.keys(automation?.triggers ?? {})
      .filter((trigger) => modules.includes(trigger.split("/")[0]))
      .map((trigger) => `trigger ${trigger}`),
  ];
  return [
    "New runs will use its code. Runs that have started keep their version.",
    `The schedules and triggers that version ${version} declares replace the current ones, so some may be added, changed or removed.`,
    declared.length > 0 &&
      `Each of these is removed unless version ${version} also declares it: ${declared.join(", ")}.`,
  ]
    .filter(Boolean)
    .join("\n\n");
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
