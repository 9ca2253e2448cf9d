// Resource usage: CPU time and memory of recent runs, grouped by workflow, task, user, label or
// node.

import { bytes, count, duration } from "../format.js";
import { useLive } from "../live.js";
import { href, updateQuery } from "../router.js";
import { sectionOf } from "../routes.js";
import { Table } from "../table.js";
import { html } from "../view.js";
import { hours } from "./pools.js";

const GROUPINGS = {
  workflow: "Workflow",
  task: "Task",
  person: "User",
  label: "Label",
  node: "Node",
};
const PERIODS = [1, 7, 30, 90]; // days
const MINUTE = 60_000,
  DAY = 1440 * MINUTE;
const MIN_TREND = 10; // percent; smaller trends are noise

/** cell(row, total) renders a cell; total is undefined in the totals row. */
const COLUMNS = [
  { heading: "Runs", class: "secondary", cell: (r) => r.runs.toLocaleString("en") },
  { heading: "CPU time", cell: (r) => duration(r.cpuMs) },
  {
    heading: "Share of CPU",
    class: "secondary",
    cell: (r, total) => total && `${Math.round((100 * r.cpuMs) / Math.max(1, total.cpuMs))}%`,
  },
  {
    heading: "Median CPU",
    class: "secondary",
    cell: (r, total) => html`<${Trend} percent=${total && r.cpuTrend} />${duration(r.cpuMsMedian)}`,
  },
  {
    heading: "CPU history",
    class: "secondary",
    cell: (r) => html`<${Bars} values=${r.cpuMsOverTime} name="CPU time" format=${duration} />`,
  },
  {
    heading: "Peak memory",
    cell: (r) =>
      r.memoryHighest > 0 &&
      html`${!r.exact && html`<span class="qualifier">at least </span>`}${bytes(r.memoryHighest)}`,
  },
];
const EXTRA_COLUMNS = [
  {
    heading: "Median memory",
    cell: (r, total) =>
      r.memoryMedian > 0 &&
      html`<${Trend} percent=${total && r.memoryTrend} />${bytes(r.memoryMedian)}`,
  },
  {
    heading: "Memory history",
    cell: (r) => html`<${Bars} values=${r.memoryOverTime} name="Memory" format=${bytes} />`,
  },
  { heading: "Read", cell: (r) => bytes(r.readBytes) },
  { heading: "Written", cell: (r) => bytes(r.writtenBytes) },
];

export function Costs({ workspace, query }) {
  const by = query.by || "workflow";
  const days = PERIODS.find((n) => String(n) === query.days) ?? 30;
  const allColumns = query.columns === "all";
  const columns = allColumns ? [...COLUMNS, ...EXTRA_COLUMNS] : COLUMNS;
  // Rounded, so that the request URL stays stable.
  const since = Math.floor(Date.now() / (10 * MINUTE)) * 10 * MINUTE - days * DAY;
  const params = new URLSearchParams({
    workspaceId: workspace,
    by,
    since: String(since),
    ...(query.workflow && { workflow: query.workflow }),
  });
  const { value: doc, problem } = useLive(`/api/costs?${params}`, MINUTE);
  const chip = (text, pressed, change) => html`
    <button key=${text} class="chip" aria-pressed=${pressed} onClick=${() => updateQuery(change)}>
      ${text}
    </button>
  `;
  return html`
    <div class=${`page costs ${allColumns ? "" : "compact"}`}>
      <div class="top page-header">
        <h1>Costs${query.workflow && ` for ${query.workflow}`}</h1>
        <span class="buttons">
          ${
            query.workflow &&
            html`<a class="button" href=${href("costs", [], { days: query.days, columns: query.columns })}>All workflows</a>`
          }
          <a class="button" href=${`api/costs.csv?${params}`} download>Download CSV</a>
        </span>
      </div>
      <p class="muted">${sectionOf("costs")?.hint}.</p>
      <div class="filter">
        <span role="group" aria-label="Group by">
          ${Object.entries(GROUPINGS).map(([kind, name]) => chip(`By ${name.toLowerCase()}`, by.split(":")[0] === kind, { by: kind }))}
        </span>
        <span role="group" aria-label="Time">
          ${PERIODS.map((n) => chip(count(n, "day"), n === days, { days: n }))}
        </span>
        ${chip("All columns", allColumns, { columns: allColumns ? "" : "all" })}
      </div>
      ${problem && html`<p class="problem">${problem}</p>`}
      ${doc?.rows.length === 0 && html`<p class="muted">No attempts finished in this period.</p>`}
      ${
        doc &&
        doc.rows.length > 0 &&
        html`
          <div class="wide" tabindex="0" role="region" aria-label="Costs">
            <table>
              <thead>
                <tr>
                  <th class="name">${GROUPINGS[by.split(":")[0]]}</th>
                  ${columns.map((c) => html`<th key=${c.heading} class=${c.class}>${c.heading}</th>`)}
                </tr>
              </thead>
              <tbody>
                ${doc.rows.map(
                  (row) => html`
                    <${Row}
                      key=${row.name}
                      row=${row}
                      total=${doc.total}
                      columns=${columns}
                      name=${html`<${Name} by=${doc.by} name=${row.name} query=${query} />`}
                    />
                  `,
                )}
              </tbody>
              ${doc.rows.length > 1 && html`<tfoot><${Row} row=${doc.total} name="All" columns=${columns} /></tfoot>`}
            </table>
          </div>
          ${
            doc.more > 0 &&
            html`
              <p class="wait">
                ${count(doc.more, "smaller row")} not shown. They are included in the total and the
                CSV.
              </p>
            `
          }
          <p class="muted">
            Only finished attempts are counted. Medians are per run, and an arrow compares
            the later half of the runs with the earlier half.${" "}
            <a href="docs/monitoring#resource-usage">What is measured</a>
          </p>
        `
      }
      ${doc?.advice?.map((text) => html`<p key=${text} class="wait">${text}</p>`)}
      <${Table}
        headings=${["Pool", "Launches", "Failed", "Hours"]}
        rows=${(doc?.pools ?? []).map((p) => [p.name, p.launches, p.failures, hours(p.runningMs)])}
      />
    </div>
  `;
}

/** A row's name. Workflows and tasks are shown as in the list of workflows. */
function Name({ by, name, query }) {
  if (by !== "workflow" && by !== "task") return html`<b>${name || "(none)"}</b>`;
  const [module, ...target] = name.split("/");
  const text = html`<b>${target.join("/")}</b> <span class="muted">${module}</span>`;
  const tasks = href("costs", [], { ...query, by: "task", workflow: name });
  return by === "workflow" ? html`<a href=${tasks} title="Show its tasks">${text}</a>` : text;
}

/** @param {Props<{ row: API["Cost"] }>} props */
function Row({ row, name, total, columns }) {
  return html`
    <tr>
      <th scope="row" class="name">
        ${name}
        ${row.outOfMemory > 0 && html` <span class="bad">${row.outOfMemory} out of memory</span>`}
      </th>
      ${columns.map((c) => html`<td key=${c.heading} class=${c.class}>${c.cell(row, total)}</td>`)}
    </tr>
  `;
}

function Trend({ percent }) {
  return (
    Math.abs(percent ?? 0) >= MIN_TREND &&
    html`<span class="qualifier">${percent > 0 ? "↑" : "↓"}${Math.abs(percent)}% </span>`
  );
}

/** A sparkline with one bar per interval, the latest on the right. */
function Bars({ values, name, format }) {
  const max = Math.max(...values);
  const label = `${name}: peak of ${format(max)}`;
  const path = values
    .map((n, i) => (n > 0 ? `M${3 * i + 1} 18v-${Math.max(1, (18 * n) / max).toFixed(1)}` : ""))
    .join("");
  return (
    max > 0 &&
    html`
      <svg viewBox="0 0 ${3 * values.length} 18" role="img" aria-label=${label}>
        <title>${label}</title>
        <path d=${path} />
      </svg>
    `
  );
}
