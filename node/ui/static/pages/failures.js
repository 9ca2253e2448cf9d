// The open failures and retrying runs of a workspace, which the node groups by workflow and error.

import { withQuery } from "../api.js";
import { BulkButton } from "../bulk/button.js";
import { useAdvice } from "../failures/advice.js";
import { FailureGroup } from "../failures/group.js";
import { mergeGroups } from "../failures/groups.js";
import { GroupRow, HEADINGS } from "../failures/row.js";
import { queueSearch } from "../flow/queues.js";
import { count } from "../format.js";
import { useCurrent } from "../live.js";
import { PageHeader } from "../page-header.js";
import { RoleNote } from "../permissions.js";
import { href } from "../router.js";
import { html, useState } from "../view.js";
import { MissingTimes } from "./missing-times.js";
import { UnknownEffects } from "./unknown-effects.js";

const PAGE_SIZE = 50;
const MAX_GROUPS = 500;

export function Failures({ workspace, parts: [id], query }) {
  return id
    ? html`<${FailureGroup} workspace=${workspace} id=${id} />`
    : html`<${List} workspace=${workspace} workflow=${query.workflow} queue=${query.queue} />`;
}

function List({ workspace, workflow, queue }) {
  const [limit, setLimit] = useState(PAGE_SIZE);
  const scope = workflow ? { workflow } : {};
  const scopeText = `${workflow ? ` of ${workflow}` : ""}${queue ? ` in the queue ${queue}` : ""}`;
  const inQueue = queue ? { search: queueSearch(queue) } : {};
  const { value, problem, refresh } = useCurrent(
    withQuery("/api/failures", {
      workspaceId: workspace,
      limit,
      ...scope,
      ...(queue && { queue }),
    }),
    2000,
  );
  const groups = mergeGroups(value?.groups, value?.retrying);
  const { total = 0, groupCount = 0, retryingTotal = 0, retryingGroupCount = 0 } = value ?? {};
  const { cards, disabled, primary } = useAdvice(workspace, groups);
  const all = {
    disabled,
    workspace,
    filter: { failure: "open", ...scope, ...inQueue },
    subject: `All open failures${scopeText}`,
  };
  const allRetrying = {
    ...all,
    filter: { status: "retrying", ...scope, ...inQueue },
    subject: `All retrying runs${scopeText}`,
  };
  return html`
    <div class="page failures">
      <${PageHeader} />
      <p class="muted">
        Failed runs${scopeText} that have not been retried, dismissed or${" "}
        <a class="inline" href="docs/failures">resolved</a>, and runs that are retrying after an error.${" "}
        ${scopeText && html`<a class="inline" href=${href("failures")}>Show all ${queue ? "failures" : "workflows"}</a>`}
      </p>
      <${RoleNote} role="submit" action="Retrying or dismissing runs" />
      ${problem && html`<p class="problem">${problem}</p>`}
      ${value?.archiveError && html`<p class="problem">Some failures may be missing: ${value.archiveError}</p>`}
      ${
        value?.unknown &&
        html`
          <${UnknownEffects} workspace=${workspace} ...${value.unknown} refresh=${refresh}>
            ${limit < MAX_GROUPS ? html`<button onClick=${() => setLimit(MAX_GROUPS)}>Load more</button>` : "'coflux failures --limit' shows more."}
          <//>
        `
      }
      ${cards}
      ${value && groups.length === 0 && !value?.unknown && !value.missing && !value.archiveError && html`<p>There are no open failures, and nothing is retrying.</p>`}
      ${
        total > 0 &&
        html`
          <div class="matching">
            <p><b>${count(total, "failed run")}</b> in ${count(groupCount, "group")}</p>
            <${BulkButton} ...${all} action="retry" primary=${primary && !value?.unknown && total >= retryingTotal}>Retry all<//>
            <${BulkButton} ...${all} action="dismiss">Dismiss all<//>
          </div>
        `
      }
      ${
        retryingTotal > 0 &&
        html`
          <div class="matching">
            <p><b>${count(retryingTotal, "run")} retrying</b> in ${count(retryingGroupCount, "group")}</p>
            <${BulkButton} ...${allRetrying} action="retry" primary=${primary && total < retryingTotal}>Retry all now<//>
          </div>
        `
      }
      ${
        groups.length > 0 &&
        html`
          <div class="failure-group headings" aria-hidden="true">
            ${HEADINGS.map((name) => html`<span>${name}</span>`)}
          </div>
          <div role="list">
            ${groups.map((group) => html`<${GroupRow} key=${group.id} workspace=${workspace} group=${group} disabled=${disabled} search=${inQueue.search} />`)}
          </div>
        `
      }
      ${
        Math.max(groupCount, retryingGroupCount) > limit &&
        html`
          <p class="muted">
            ${groupCount > limit && `Showing the latest ${limit} of ${count(groupCount, "group")} with failed runs. `}
            ${retryingGroupCount > limit && `Showing ${limit} of ${count(retryingGroupCount, "group")} with retrying runs. `}
            ${limit < MAX_GROUPS ? html`<button onClick=${() => setLimit(MAX_GROUPS)}>Show more</button>` : "A workflow's page links to its own."}
          </p>
        `
      }
      ${value && html`<${MissingTimes} workspace=${workspace} failures=${value} refresh=${refresh} />`}
    </div>
  `;
}
