// The workflows of the workspace with how their latest runs went, and the form that starts one.

import { along } from "../arrow-keys.js";
import { topic } from "../api.js";
import { now } from "../connection.js";
import { useLive } from "../live.js";
import { href } from "../router.js";
import { ago, clock, due, duration } from "../format.js";
import { html } from "../view.js";
import { Start } from "./start.js";

export function Workflows({ workspace, parts: [module, target], query }) {
  return target
    ? html`
      <${Start}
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
  const flows = Object.entries(value ?? {}).sort(([a], [b]) => a.localeCompare(b));
  const next = (flow) =>
    Math.min(
      ...schedules
        .filter((s) => s.module === flow.module && s.target === flow.target && s.next)
        .map((s) => s.next),
    );
  return html`
    <div class="page">
      <div class="top">
        <h1>Workflows</h1>
        <a class="button" href=${href("days")}>The last 30 days</a>
      </div>
      ${problem && html`<p class="problem">${problem}</p>`}
      ${
        value &&
        flows.length === 0 &&
        html`
          <p>
            No node serves a workflow in this workspace. Start one with <code>--repo MODULE</code>.
          </p>
        `
      }
      <div class="flows" role="list">
        ${
          flows.length > 0 &&
          html`
            <div class="flow heads" aria-hidden="true">
              <span>Name</span>
              <span class="about"></span>
              <span class="latest">Latest runs</span>
              <span class="number">good</span>
              <span class="number">usually</span>
              <span class="next">next</span>
              <span class="button">Run</span>
            </div>
          `
        }
        ${flows.map(
          ([name, flow]) => html`<${Flow} key=${name} flow=${flow} next=${next(flow)} />`,
        )}
      </div>
    </div>
  `;
}

function Flow({ flow, next }) {
  const soon = Number.isFinite(next) ? next - now.value : null;
  return html`
    <div class="flow" role="listitem">
      <a class="name" href=${href("workflows", [flow.module, flow.target])}>
        <b>${flow.target}</b> <span class="quiet">${flow.module}</span>
      </a>
      <span class="quiet about">${flow.description ?? ""}</span>
      <${Latest} runs=${flow.runs} />
      <span class="number" title="Of the latest runs that completed or failed">
        ${flow.success === null ? "" : `${Math.floor(100 * flow.success)} %`}
      </span>
      <span class="number" title="Median duration">
        ${flow.medianMs === null ? "" : duration(flow.medianMs)}
      </span>
      <span class="quiet next" title=${soon === null ? null : due(next)}>
        ${soon === null ? "" : soon < 60_000 ? "now" : `in ${ago(soon)}`}
      </span>
      <a class="button" href=${href("workflows", [flow.module, flow.target])}>Run</a>
    </div>
  `;
}

/** The latest runs, the newest at the right. The height of a bar is the duration, its colour the state. */
export function Latest({ runs }) {
  const took = (r) => (r.completedAt ?? now.value) - (r.rerunAt ?? r.createdAt) - (r.waitedMs ?? 0);
  const completed = runs.filter((r) => r.status === "completed");
  const most = Math.max(1, ...(completed.length ? completed : runs).map(took)); // one that waits for days must not flatten the others
  return html`
    <span class="latest" onKeyDown=${along}>
      ${[...runs].reverse().map(
        (r) => html`
          <a
            key=${r.runId}
            tabindex=${r === runs[0] ? 0 : -1}
            class=${r.status}
            href=${href("run", [r.runId])}
            title=${`${clock(r.createdAt)}: ${r.status}, ${duration(took(r))}`}
            aria-label=${`${r.status}, ${duration(took(r))}`}
          >
            <i style=${{ height: `${Math.min(100, Math.max(12, (100 * took(r)) / most))}%` }}></i>
          </a>
        `,
      )}
    </span>
  `;
}
