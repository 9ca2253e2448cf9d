// The disk space that runs use, and the retention limits.

import { errorMessage, get } from "../api.js";
import { ItemButton, Report, useChanges } from "../changes.js";
import { now } from "../connection.js";
import { withTerm } from "../filter.js";
import { bytes, count, duration, timestamp } from "../format.js";
import { useLive } from "../live.js";
import { PageHeader } from "../page-header.js";
import { href } from "../router.js";
import { Table } from "../table.js";
import { useTruncated } from "../truncated.js";
import { html, useEffect, useState } from "../view.js";
import { RetentionForm, changeLimits } from "./retention.js";

const USAGE_TIMEOUT = 5 * 60_000;
const MAX_WORKFLOWS = 20;
const SIZES = {
  Total: "bytes",
  Values: "valueBytes",
  Files: "fileBytes",
  Logs: "logBytes",
  Records: "recordBytes",
};
const SIZE_HEADINGS = ["Runs", ...Object.keys(SIZES)];

/**
 * Loads the disk usage once, and again on request. It is too expensive to poll.
 * @returns {Props<{ usage?: API["DiskUsage"] }>}
 */
function useDiskUsage() {
  const [state, setState] = useState({ loading: true });
  const refresh = async () => {
    setState({ ...state, loading: true });
    try {
      const usage = await get("/api/disk_usage", { signal: AbortSignal.timeout(USAGE_TIMEOUT) });
      setState({ usage, measuredAt: now.peek() });
    } catch (error) {
      setState({ problem: errorMessage(error) });
    }
  };
  useEffect(() => {
    refresh();
  }, []);
  return { ...state, refresh };
}

export function Storage({ workspace }) {
  const { usage, measuredAt, loading, problem, refresh } = useDiskUsage();
  const history = useLive("/api/history", 60_000);
  const refreshAll = () => {
    history.refresh();
    if (!loading) refresh(); // a disabled button would lose the focus
  };
  const changes = useChanges("admin", refreshAll);
  return html`
    <div class="page settings storage">
      <${PageHeader}>
        <button aria-disabled=${loading} onClick=${refreshAll}>Refresh</button>
      <//>
      <p class="muted">
        The disk space of one copy of the mesh's runs.${" "}
        <span role="status">
          ${loading ? "Measuring…" : usage && `Measured at ${timestamp(measuredAt)}.`}
        </span>${" "}
        <a class="inline" href="docs/operating#retention-and-disk-space">Learn more</a>
      </p>
      ${
        (problem || history.problem) &&
        html`<p class="problem" role="alert">${problem || history.problem}</p>`
      }
      ${usage && html`<${Summary} usage=${usage} /><${Details} usage=${usage} />`}
      ${
        history.value &&
        html`
          <${RetentionTable} history=${history.value} changes=${changes} />
          <${Report} changes=${changes} />
          <${RetentionForm} workspace=${workspace} history=${history.value} changes=${changes} />
        `
      }
    </div>
  `;
}

/** @param {Props<{ usage: API["DiskUsage"] }>} props */
function Summary({ usage }) {
  const { keepDisk, inUseBytes, delay } = usage;
  const uploaded = usage.uploadedFileBytes + usage.uploadedValueBytes;
  const kinds = Object.entries(SIZES)
    .slice(1)
    .map(([name, field]) => `${name.toLowerCase()} ${bytes(usage[field])}`);
  return html`
    <h2>
      ${bytes(usage.bytes)} ${keepDisk ? `of ${bytes(keepDisk)} used` : "used, with no disk limit"}
    </h2>
    ${keepDisk > 0 && html`<meter aria-label="Disk usage" max=${keepDisk} value=${usage.bytes} />`}
    <p>
      ${
        usage.runs > 0 || usage.bytes > 0
          ? `${count(usage.runs, "finished run")}: ${kinds.join(", ")}.`
          : "No finished runs use disk space."
      }
    </p>
    ${
      inUseBytes > 0 &&
      html`
        <p>
          Another ${bytes(inUseBytes)} is in use by unfinished runs, states and queued events. It is
          never removed, and does not count toward the limit.
        </p>
      `
    }
    ${
      uploaded > 0 &&
      html`
        <p>
          Uploads that no run keeps use ${bytes(uploaded)}. Values stay for two hours, and files for
          a day, or until you run <code>coflux history prune</code>.
        </p>
      `
    }
    ${delay && html`<p class="wait" role="status">Freeing disk space is delayed: ${delay}.</p>`}
  `;
}

/** @param {Props<{ usage: API["DiskUsage"] }>} props */
function Details({ usage: { workspaces, largestRuns } }) {
  const workflows = workspaces
    .flatMap((w) => w.workflows.map((sizes) => ({ ...sizes, workspace: w.name })))
    .sort((a, b) => b.bytes - a.bytes);
  const [largest, more] = useTruncated(workflows, MAX_WORKFLOWS, "workflow");
  return html`
    <${Section}
      title="Workspaces"
      headings=${["Workspace", ...SIZE_HEADINGS]}
      rows=${workspaces.map((w) => [w.name, ...sizeCells(w)])}
    />
    <${Section}
      title="Workflows"
      headings=${["Workflow", "Workspace", ...SIZE_HEADINGS]}
      rows=${largest.map(workflowRow)}
    />
    ${more}
    <${Section}
      title="Largest runs"
      headings=${["Run", "Workflow", "Workspace", "Size", "Finished"]}
      rows=${largestRuns.map((run) => [
        html`<a href=${href("run", [run.runId], { workspace: run.workspace })}>${run.runId}</a>`,
        run.workflow,
        run.workspace,
        bytes(run.bytes),
        run.inUse ? "in use" : timestamp(run.finishedAt),
      ])}
    />
  `;
}

function Section({ title, headings, rows }) {
  return rows.length > 0 && html`<h2>${title}</h2><${Table} headings=${headings} rows=${rows} />`;
}

function sizeCells(sizes) {
  return [sizes.runs.toLocaleString("en"), ...Object.values(SIZES).map((f) => bytes(sizes[f]))];
}

/** @param {API["WorkflowDiskUsage"] & { workspace: string }} usage */
function workflowRow({ workflow, workspace, ...sizes }) {
  const runs = href("runs", [], { workspace, q: withTerm("", "workflow", workflow) });
  const name = workflow ? html`<a href=${runs}>${workflow}</a>` : "Cached results of removed runs";
  return [name, workspace, ...sizeCells(sizes)];
}

/** @param {Props<{ history: API["History"] }>} props */
function RetentionTable({ history, changes }) {
  const clear = (name, scope) =>
    changes.run(async (showProgress) => {
      const isChanged = await changeLimits({ ...scope, clear: true }, showProgress);
      return isChanged && [`Cleared the limits of ${name}.`];
    });
  const row = (name, cells, scope) => {
    const button =
      scope &&
      html`<${ItemButton} changes=${changes} label="Clear" name=${name} onClick=${() => clear(name, scope)} />`;
    return changes.denied ? [name, ...cells] : [name, ...cells, button];
  };
  const rows = Object.entries(history.workspaces)
    .sort(([, a], [, b]) => a.name.localeCompare(b.name))
    .flatMap(([workspaceId, w]) => [
      row(w.name, limitCells(w), w.hasOwnLimits && { workspaceId }),
      ...Object.entries(w.workflows).map(([workflow, own]) =>
        row(`${workflow} in ${w.name}`, limitCells(w, own), { workspaceId, workflow }),
      ),
    ]);
  const headings = ["Applies to", "Runs kept for", "Values kept for", "Max runs", "Max records"];
  return html`
    <${Section} title="Retention" headings=${changes.denied ? headings : [...headings, "Actions"]} rows=${rows} />
    <p class="muted">
      A workflow's own limits take precedence over its workspace's.
      ${history.keepDisk ? ` The disk limit of ${bytes(history.keepDisk)} overrides them all.` : ""}
      ${" "}Above a limit on number or size, open failures go last.
    </p>
  `;
}

/**
 * Describes the limits of a workspace, or of one of its workflows.
 * @param {API["WorkspaceHistory"]} workspace
 * @param {API["WorkspaceHistory"]["workflows"][string]} [own]
 */
function limitCells(workspace, own) {
  const keepValuesMs = own?.keepValuesMs ?? workspace.keepValuesMs;
  const ages = [
    duration(own?.keepMs ?? workspace.keepMs),
    keepValuesMs ? duration(keepValuesMs) : "no age limit",
  ];
  if (!own) return [...ages, workspace.keepRuns.toLocaleString("en"), bytes(workspace.keepBytes)];
  if (own.keepMs === null && own.keepRuns === null) return [...ages, "shared", "shared"];
  return [...ages, own.keepRuns?.toLocaleString("en") ?? "no limit", "no limit"];
}
