// The pools of the nodes view, with their hours, problems and launches.

import { topic } from "../api.js";
import { now } from "../connection.js";
import { count, duration } from "../format.js";
import { useLive } from "../live.js";
import { Table } from "../table.js";
import { useTruncated } from "../truncated.js";
import { html } from "../view.js";

const STATUSES = {
  active: { state: "completed", text: "active" },
  disabled: { state: "cancelled", text: "disabled" },
  capped: { state: "cancelled", text: "at its daily cap" },
  "no-launcher": { state: "failed", text: "no launcher" },
  failing: { state: "failed", text: "failing" },
};

/** The number of ended launches that are shown. */
const MAX_ENDED = 10;

export const hours = (ms) => String(Number((ms / 3_600_000).toFixed(2)));

export function Pools({ workspace }) {
  const pools = Object.values(useLive(topic("workspaces", workspace, "pools"), 3000).value ?? {});
  return (
    pools.length > 0 &&
    html`
      <h2>Pools</h2>
      ${pools.map((pool) => html`<${Pool} key=${pool.name} pool=${pool} />`)}
    `
  );
}

/** @param {Props<{ pool: API["Pool"] }>} props */
function Pool({ pool }) {
  const { spec } = pool;
  const status = STATUSES[pool.status] ?? { state: "cancelled", text: pool.status };
  const [ended, more] = useTruncated(
    pool.launches.filter((launch) => launch.endedAt),
    MAX_ENDED,
    "finished job",
  );
  const launches = [...pool.launches.filter((launch) => !launch.endedAt), ...ended];
  const cap = spec.maxPerDayMs
    ? `, and ${hours(pool.reservedMs)} reserved, of at most ${hours(spec.maxPerDayMs)}`
    : "";
  return html`
    <section class="card node pool">
      <header>
        <i class=${`state ${status.state}`}></i>
        <b>${pool.name}</b>
        <span class="muted">${spec.driver} · ${status.text}</span>
      </header>
      <p>
        ${count(pool.workers, "worker")} and ${pool.pending} pending, of at most ${spec.maxWorkers}.
        ${` Hours in the last day: ${hours(pool.usedMs)} used${cap}.`}
      </p>
      ${pool.problems.map(
        (problem) => html`
          <p key=${problem.kind} class=${problem.kind === "pending" ? "wait" : "problem"}>
            ${problem.text[0].toUpperCase() + problem.text.slice(1)}
          </p>
          ${problem.output && html`<pre tabindex="0">${problem.output}</pre>`}
        `,
      )}
      <${Table}
        headings=${["Launch", "Status", "Job", "Created", "Ran for", "Calls", "Reason"]}
        rows=${launches.map((launch) => [
          launch.name,
          launch.status,
          launch.jobId,
          `${duration(Math.max(0, now.value - launch.createdAt))} ago`,
          launch.runningMs > 0 ? duration(launch.runningMs) : "",
          launch.calls,
          launch.reason,
        ])}
      />
      ${more}
      ${pool.launcher && html`<footer class="muted"><span>Launcher: ${pool.launcher}</span></footer>`}
    </section>
  `;
}
