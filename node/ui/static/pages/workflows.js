// The workspace's workflows with their recent runs.

import { topic } from "../api.js";
import { now } from "../connection.js";
import { ago, dueTime, duration } from "../format.js";
import { useLive } from "../live.js";
import { PageHeader } from "../page-header.js";
import { href } from "../router.js";
import { html } from "../view.js";
import { LatestRuns } from "./latest-runs.js";
import { Workflow } from "./workflow.js";

export function Workflows({ workspace, parts: [module, target], query }) {
  return target
    ? html`
      <${Workflow}
        key=${query.like}
        workspace=${workspace}
        module=${module}
        target=${target}
        like=${query.like}
        recurring=${query.schedule}
      />
    `
    : html`<${List} workspace=${workspace} />`;
}

function List({ workspace }) {
  const { value, problem } = useLive(topic("workspaces", workspace, "workflows"), 5000);
  const schedules = Object.values(
    useLive(topic("workspaces", workspace, "schedules"), 10_000).value ?? {},
  );
  const workflows = Object.entries(value ?? {}).sort(([a], [b]) => a.localeCompare(b));
  const nextDue = (workflow) =>
    Math.min(
      ...schedules
        .filter((s) => s.module === workflow.module && s.target === workflow.target)
        .map((s) => s.next || Infinity),
    );
  return html`
    <div class="page">
      <${PageHeader} />
      ${problem && html`<p class="problem">${problem}</p>`}
      ${
        value &&
        workflows.length === 0 &&
        html`
          <p>
            This workspace has no workflows. Start a node with <code>--repo MODULE</code>.
          </p>
        `
      }
      <div class="flows" role="list">
        ${
          workflows.length > 0 &&
          html`
            <div class="flow headings" aria-hidden="true">
              <span>Name</span>
              <span class="description">Description</span>
              <span class="latest">Latest runs</span>
              <span class="number">Success</span>
              <span class="number">Median</span>
              <span class="next">Next run</span>
              <span class="button">Run</span>
            </div>
          `
        }
        ${workflows.map(
          ([name, workflow]) => html`
            <${WorkflowRow} key=${name} workflow=${workflow} next=${nextDue(workflow)} />
          `,
        )}
      </div>
    </div>
  `;
}

/** @param {Props<{ workflow: API["WorkflowSummary"] }>} props */
function WorkflowRow({ workflow, next }) {
  const untilNext = Number.isFinite(next) ? next - now.value : null;
  return html`
    <div class="flow" role="listitem">
      <a class="name" href=${href("workflows", [workflow.module, workflow.target])}>
        <b>${workflow.target}</b> <span class="muted">${workflow.module}</span>
      </a>
      <span class="muted description">${workflow.description ?? ""}</span>
      <${LatestRuns} runs=${workflow.runs} />
      <span
        class="number"
        data-label="Success"
        title="Success rate of the latest runs that completed or failed"
      >
        ${workflow.success === null ? "" : `${Math.floor(100 * workflow.success)} %`}
      </span>
      <span class="number" data-label="Median" title="Median duration">
        ${workflow.medianMs === null ? "" : duration(workflow.medianMs)}
      </span>
      <span class="muted next" title=${untilNext === null ? null : dueTime(next)}>
        ${untilNext === null ? "" : untilNext < 60_000 ? "now" : `in ${ago(untilNext)}`}
      </span>
      <a class="button" href=${href("workflows", [workflow.module, workflow.target])}>Run</a>
    </div>
  `;
}
