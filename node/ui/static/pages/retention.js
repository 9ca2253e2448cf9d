// The form that changes the retention limits, as in 'coflux history set'.

import { get, post, topic } from "../api.js";
import { ChangeForm, TextField, warning } from "../changes.js";
import { confirmAction } from "../dialog.js";
import { bytes, count, duration, timestamp } from "../format.js";
import { parseCount, parseDuration, parseSize } from "../units.js";
import { html, useState } from "../view.js";

const PREVIEW_TIMEOUT = 5 * 60_000;

/** Returns a parser that accepts "off" as 0, and no other value below min. */
const orOff = (parse, min, minText) => (text) => {
  if (text.toLowerCase() === "off") return 0;
  if (parse(text) < min) throw new Error(`use at least ${minText}, or off for no limit`);
  return parse(text);
};

/** The fields of /api/set_history. meshWide fields ignore the scope. */
const FIELDS = {
  keepMs: {
    label: "Keep runs for",
    help: "such as 30d; at least a day",
    parse: parseDuration,
    format: duration,
    perWorkflow: true,
  },
  keepValuesMs: {
    label: "Keep large values and files for",
    help: "such as 7d, or off",
    parse: orOff(parseDuration, 1000, "1s"),
    format: (ms) => (ms ? duration(ms) : "off"),
    perWorkflow: true,
  },
  keepRuns: {
    label: "Max runs",
    parse: parseCount,
    format: (n) => n.toLocaleString("en"),
    perWorkflow: true,
  },
  keepBytes: {
    label: "Max records",
    help: "such as 20G, without large values, files and logs",
    parse: parseSize,
    format: bytes,
  },
  keepDisk: {
    label: "Disk limit",
    help: "such as 50G, or off; always for the whole mesh",
    parse: orOff(parseSize, 1 << 20, "1M"), // a size without its unit would delete every run
    format: (size) => (size ? bytes(size) : "off"),
    meshWide: true,
  },
  archiveAfterMs: {
    label: "Archive finished runs after",
    help: "such as 5m; always for the whole mesh",
    parse: parseDuration,
    format: duration,
    meshWide: true,
  },
};

const SCOPES = {
  workspace: "This workspace",
  workflow: "One workflow of this workspace",
  mesh: "All workspaces without their own limit",
};

/**
 * history is the document of /api/history.
 * @param {Props<{ history: API["History"] }>} props
 */
export function RetentionForm({ workspace, history, changes }) {
  const [scope, setScope] = useState("workspace");
  const names = Object.keys(FIELDS).filter((n) => scope !== "workflow" || FIELDS[n].perWorkflow);
  const current = (name) => {
    const isOfMesh = scope === "mesh" || FIELDS[name].meshWide;
    return (isOfMesh ? history : history.workspaces[workspace])?.[name] ?? 0;
  };
  const submit = async (fields, showProgress) => {
    const limits = readLimits(names, fields);
    const workflow = fields.workflow?.value.trim();
    const scoped = scope !== "mesh" && Object.keys(limits).some((n) => !FIELDS[n].meshWide);
    const request = { workspaceId: scoped ? workspace : undefined, workflow, ...limits };
    if (!(await changeLimits(request, showProgress))) return null;
    setScope("workspace");
    const report =
      "Changed the retention limits. A finished run is deleted only after it has been archived.";
    return [report, ...(await workflowWarnings(workspace, workflow))];
  };
  return html`
    <${ChangeForm} changes=${changes} title="Change retention" button="Change the limits" submit=${submit}>
      <p class="muted">Empty fields keep their current value. To remove limits, use Clear in the table above.</p>
      <label>
        Applies to
        <select name="scope" value=${scope} onChange=${(event) => setScope(event.target.value)}>
          ${Object.entries(SCOPES).map(([value, text]) => html`<option key=${value} value=${value}>${text}</option>`)}
        </select>
      </label>
      ${scope === "workflow" && html`<${TextField} name="workflow" label="Workflow" help="MODULE/NAME" required pattern="\\s*\\S+/\\S+\\s*" />`}
      ${names.map((name) => {
        const { label, help, format } = FIELDS[name];
        const placeholder = scope === "workflow" ? "" : `currently ${format(current(name))}`;
        return html`<${TextField} key=${name} name=${name} label=${label} help=${help} placeholder=${placeholder} />`;
      })}
    <//>
  `;
}

/** Returns the values of the fields that are filled in, by name. */
function readLimits(names, fields) {
  const limits = {};
  for (const name of names) {
    const text = fields[name].value.trim();
    try {
      if (text) limits[name] = FIELDS[name].parse(text);
    } catch (error) {
      throw new Error(`${FIELDS[name].label}: ${error.message}`);
    }
  }
  if (Object.keys(limits).length === 0) throw new Error("Nothing to change: fill in a limit");
  return limits;
}

/**
 * Changes the limits, and resolves to whether it has. If the change removes anything, it asks first.
 * The preview also validates the request.
 * @param {RequestBody<"/api/set_history">} request
 * @param {(text: string) => void} showProgress
 */
export async function changeLimits(request, showProgress) {
  showProgress("Measuring what the change removes…");
  const preview = await post("/api/preview_history", request, PREVIEW_TIMEOUT);
  const effects = previewText(preview);
  const action = preview.deletedRuns
    ? `Delete ${count(preview.deletedRuns, "run")}`
    : "Change the limits";
  const details = [...effects, "Deleted runs, values and files cannot be recovered."].join("\n\n");
  if (effects.length > 0 && !(await confirmAction(action, "Change the limits?", details))) {
    return false;
  }
  await post("/api/set_history", request);
  return true;
}

/** @param {API["RetentionPreview"]} p */
function previewText(p) {
  return [
    p.openFailures === undefined &&
      "The leader's version cannot count all the runs that this change deletes.",
    p.deletedRuns > 0 &&
      `This deletes ${count(p.deletedRuns, "run")} with values and logs, finished by ${timestamp(p.deletedUntil)}.`,
    p.openFailures && `That includes ${count(p.openFailures, "open failure")}.`,
    p.overriddenRuns &&
      `The disk limit overrides the workflows' own limits for ${count(p.overriddenRuns, "run")}.`,
    p.expiredRuns > 0 &&
      `The large values, files and assets of ${count(p.expiredRuns, "run")}, finished by ${timestamp(p.expiredUntil)}, are removed.`,
    p.freedBytes > 0 && `That frees ${bytes(p.freedBytes)}.`,
  ].filter(Boolean);
}

/** Warns if workflow is set but not registered, since its name may be misspelled. */
async function workflowWarnings(workspace, workflow) {
  if (!workflow) return [];
  const manifests = await get(topic("workspaces", workspace, "manifests")).catch(() => null);
  const [module, target] = workflow.split("/");
  if (!manifests || manifests[module]?.[target]) return [];
  const effect = "the limits apply only to runs with exactly this MODULE/NAME";
  return [warning(`no current workflow is named ${workflow}: ${effect}.`)];
}
