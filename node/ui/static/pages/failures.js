// The open failures of a workspace, which the node groups by workflow and error.

import { topic, withQuery } from "../api.js";
import { BulkButton } from "../bulk/button.js";
import { Report, useChanges } from "../changes.js";
import { now } from "../connection.js";
import { queueSearch } from "../flow/queues.js";
import { count, runName, timeAgo, timestamp } from "../format.js";
import { useCurrent, useLive } from "../live.js";
import { stripColors } from "../log/ansi.js";
import { PageHeader } from "../page-header.js";
import { RoleNote } from "../permissions.js";
import { href } from "../router.js";
import { html, useState } from "../view.js";
import { rollBack } from "./rollback.js";
import { changedText } from "./settings-list.js";
import { UnknownEffects } from "./unknown-effects.js";

const PAGE_SIZE = 50;
const MAX_GROUPS = 500;

export function Failures({ workspace, query: { workflow, queue } }) {
  const [limit, setLimit] = useState(PAGE_SIZE);
  const scope = workflow ? { workflow } : {};
  const scopeText = `${workflow ? ` of ${workflow}` : ""}${queue ? ` in the queue ${queue}` : ""}`;
  const inQueue = queue ? { search: queueSearch(queue) } : {};
  const { value, problem } = useCurrent(
    withQuery("/api/failures", {
      workspaceId: workspace,
      limit,
      ...scope,
      ...(queue && { queue }),
    }),
    2000,
  );
  const deployments = useLive(topic("workspaces", workspace, "deployments"), 5000);
  const changes = useChanges("worker", deployments.refresh);
  // The node sorts by the latest failure, which would move the buttons while runs are failing.
  const groups = [...(value?.groups ?? [])].sort(
    (a, b) => b.firstAt - a.firstAt || a.id.localeCompare(b.id),
  );
  const suspects = suspectVersions(groups, deployments.value ?? {});
  const disabled = changes.report.busy; // until a rollback has finished, a retry gets the bad code
  const all = {
    disabled,
    workspace,
    filter: { failure: "open", ...scope, ...inQueue },
    subject: `All open failures${scopeText}`,
  };
  return html`
    <div class="page failures">
      <${PageHeader} />
      <p class="muted">
        Failed runs${scopeText} that have not been retried, dismissed or${" "}
        <a class="inline" href="docs/failures">resolved</a>.${" "}
        ${scopeText && html`<a class="inline" href=${href("failures")}>Show all ${queue ? "failures" : "workflows"}</a>`}
      </p>
      <${RoleNote} role="submit" action="Retrying or dismissing runs" />
      ${problem && html`<p class="problem">${problem}</p>`}
      ${value?.archiveError && html`<p class="problem">Some failures may be missing: ${value.archiveError}</p>`}
      <${Report} changes=${changes} />
      ${suspects.map((suspect) => html`<${Suspect} key=${suspect.name} workspace=${workspace} changes=${changes} ...${suspect} />`)}
      ${value?.total === 0 && !value.unknown && !value.archiveError && html`<p>There are no open failures.</p>`}
      ${
        groups.length > 0 &&
        html`
          <div class="matching">
            <p><b>${count(value.total, "failed run")}</b> in ${count(value.groupCount, "group")}</p>
            <${BulkButton} ...${all} action="retry" primary>Retry all<//>
            <${BulkButton} ...${all} action="dismiss">Dismiss all<//>
          </div>
          <div class="failure-group headings" aria-hidden="true">
            ${["Runs", "Workflow and latest error", "First", "Last"].map((name) => html`<span>${name}</span>`)}
          </div>
          <div role="list">
            ${groups.map((group) => html`<${Group} key=${group.id} workspace=${workspace} group=${group} disabled=${disabled} inQueue=${inQueue} />`)}
          </div>
        `
      }
      ${
        value?.groupCount > groups.length &&
        html`
          <p class="muted">
            Showing the latest ${groups.length} of ${count(value.groupCount, "group")}.${" "}
            ${limit < MAX_GROUPS ? html`<button onClick=${() => setLimit(MAX_GROUPS)}>Show more</button>` : "A workflow's page links to its own."}
          </p>
        `
      }
      ${
        value?.unknown &&
        html`
          <${UnknownEffects} unknown=${value.unknown}>
            ${limit < MAX_GROUPS ? html`<button onClick=${() => setLimit(MAX_GROUPS)}>Show more</button>` : "'coflux failures --limit' shows more."}
          <//>
        `
      }
    </div>
  `;
}

/**
 * Returns the deployments whose current version is the one in which some groups began, with the
 * version before it. A rollback is no suspect: undoing it would restore code that was withdrawn.
 * @param {API["FailureGroup"][]} groups
 * @param {Record<string, API["Deployment"]>} deployments
 */
export function suspectVersions(groups, deployments) {
  return Object.entries(deployments).flatMap(
    ([
      name,
      {
        versions: [current, ...older],
        modules,
      },
    ]) => {
      const began = groups.filter(
        ({ firstVersion: v, errorType }) =>
          v?.deployment === name &&
          v.version === current.version &&
          errorType !== "cancelled" &&
          errorType !== "NondeterminismError", // a strict run also stops at a correct fix
      ).length;
      const previous = older.find((v) => v.bundle !== current.bundle);
      return began > 0 && previous && !current.from
        ? { name, modules, began, current, version: previous.version }
        : [];
    },
  );
}

function Suspect({ workspace, changes, name, modules, began, current, version }) {
  const target = { workspace, name, version, expects: current.version, modules };
  return html`
    <div class="card suspect">
      <p>
        <b>${count(began, "group")} began in version ${current.version} of ${name},</b>${" "}
        which is still current. Deployed ${changedText(current.createdAt, current.createdBy)}.${" "}
        ${changes.denied && "Rolling back requires the worker role."}
      </p>
      <button
        disabled=${changes.denied !== ""}
        aria-disabled=${changes.report.busy}
        onClick=${() => changes.run((show) => rollBack(target, show))}
      >
        Roll back to version ${version}
      </button>
    </div>
  `;
}

/** @param {Props<{ group: API["FailureGroup"] }>} props */
function Group({ workspace, group, disabled, inQueue }) {
  const { id, module, target, errorType, task, firstAt, lastAt, firstVersion, run } = group;
  const q = `workflow:${module}/${target} failure:${id} ${inQueue.search ?? ""}`.trim();
  const runs = href("runs", [], { q });
  const place = task && task !== target ? ` in ${task}` : "";
  const bulk = {
    workspace,
    disabled,
    filter: { failure: id, ...inQueue },
    subject: `${target}: ${errorType}${place}`,
  };
  const time = (at) => html`<time title=${timestamp(at)}>${timeAgo(now.value - at)}</time>`;
  return html`
    <div class="failure-group" role="listitem">
      <a class="total inline" href=${runs} aria-label=${`${count(group.count, "run")} of ${bulk.subject}`}>
        ${group.count.toLocaleString("en")}
      </a>
      <div>
        <p>
          <a href=${runs}>
            <b>${group.count === 1 ? runName(run) : target}</b> <span class="muted">${module}${place && `,${place}`}</span>
          </a>
        </p>
        <p>
          <a class="bad" href=${href("run", [run.runId])} title="Open the latest run">
            ${run.status === "cancelled" ? "Failed, and its retry was cancelled" : stripColors(run.error ?? errorType)}
          </a>
        </p>
      </div>
      <div data-label="First">
        ${time(firstAt)}
        ${
          firstVersion &&
          html`
            <p class="muted">
              in <a class="inline" href=${href("deployments")}>version ${firstVersion.version} of ${firstVersion.deployment}</a>
            </p>
          `
        }
      </div>
      <div data-label="Last">${time(lastAt)}</div>
      <div class="buttons">
        <${BulkButton} ...${bulk} action="retry">Retry<//>
        <${BulkButton} ...${bulk} action="dismiss">Dismiss<//>
      </div>
    </div>
  `;
}
