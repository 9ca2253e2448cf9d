// The form that changes the retention limits, as in 'coflux history set'.

import { get, post, topic } from "../api.js";
import { ChangeForm, Report, TextField, useChanges, warning } from "../changes.js";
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

/**
 * The fields of /api/set_history. meshWide fields ignore the scope, and deletesRuns fields have no
 * preview.
 */
const FIELDS = {
  keepMs: {
    label: "Keep runs for",
    help: "such as 30d; at least a day",
    parse: parseDuration,
    format: duration,
    perWorkflow: true,
    deletesRuns: true,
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
    deletesRuns: true,
  },
  keepBytes: {
    label: "Max records",
    help: "such as 20G, without large values, files and logs",
    parse: parseSize,
    format: bytes,
    deletesRuns: true,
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
export function RetentionForm({ workspace, history, refresh }) {
  const changes = useChanges("admin", refresh);
  const [scope, setScope] = useState("workspace");
  const names = Object.keys(FIELDS).filter((n) => scope !== "workflow" || FIELDS[n].perWorkflow);
  const current = (name, workflow) => {
    if (scope === "mesh" || FIELDS[name].meshWide) return history[name] ?? 0;
    const limits = history.workspaces[workspace];
    return limits?.workflows[workflow]?.[name] ?? limits?.[name] ?? 0;
  };
  const submit = async (fields, showProgress) => {
    const limits = readLimits(names, fields);
    const workflow = fields.workflow?.value.trim();
    const scoped = scope !== "mesh" && Object.keys(limits).some((n) => !FIELDS[n].meshWide);
    const request = { workspaceId: scoped ? workspace : undefined, workflow, ...limits };
    const affected =
      workflow ?? (scope === "mesh" ? "workspaces without their own limit" : "this workspace");
    const effects = Object.entries(limits)
      .filter(([name, value]) => FIELDS[name].deletesRuns && value < current(name, workflow))
      .map(([name, value]) => {
        const { label, format } = FIELDS[name];
        return `"${label}" falls from ${format(current(name, workflow))} to ${format(value)}. The oldest finished runs of ${affected} are deleted until the rest fit this limit, with their values and logs.`;
      });
    if (limits.keepDisk > 0 || limits.keepValuesMs > 0) {
      showProgress("Measuring what the limits remove…");
      effects.push(...previewText(await post("/api/preview_history", request, PREVIEW_TIMEOUT)));
    }
    const details = [...effects, "Deleted runs, values and files cannot be recovered."].join(
      "\n\n",
    );
    if (
      effects.length > 0 &&
      !(await confirmAction("Change the limits", "Change the limits?", details))
    ) {
      return null;
    }
    await post("/api/set_history", request);
    setScope("workspace");
    return ["Changed the retention limits.", ...(await workflowWarnings(workspace, workflow))];
  };
  return html`
    <${Report} changes=${changes} />
    <${ChangeForm} changes=${changes} title="Change retention" button="Change the limits" submit=${submit}>
      <p class="muted">Empty fields keep their current value.</p>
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

/** @param {API["RetentionPreview"]} preview */
function previewText({ freedBytes, expiredRuns, expiredUntil, deletedRuns, deletedUntil }) {
  if (expiredRuns + deletedRuns === 0) return [];
  return [
    `The limits on disk space and values remove ${bytes(freedBytes)} now:`,
    expiredRuns > 0 &&
      `The large values, files and assets of ${count(expiredRuns, "run")}, finished by ${timestamp(expiredUntil)}.`,
    deletedRuns > 0 &&
      `${count(deletedRuns, "whole run")} with values and logs, finished by ${timestamp(deletedUntil)}.`,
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
