// Resource usage: CPU time and memory of recent runs, grouped by workflow, task, user, label or
// node.

import { bytes, count, duration } from "../format.js";
import { useLive } from "../live.js";
import { href, updateQuery } from "../router.js";
import { html } from "../view.js";

const GROUPINGS = ["workflow", "task", "person", "label", "node"];
const PERIODS = [1, 7, 30, 90]; // days
const MINUTE = 60_000,
  DAY = 1440 * MINUTE;
const MIN_TREND = 10; // percent; smaller trends are noise

export function Costs({ workspace, query }) {
  const by = query.by || "workflow";
  const days = PERIODS.find((n) => String(n) === query.days) ?? 30;
  // Rounded, so that the request URL stays stable.
  const since = Math.floor(Date.now() / (10 * MINUTE)) * 10 * MINUTE - days * DAY;
  const params = new URLSearchParams({
    workspaceId: workspace,
    by,
    since,
    ...(query.workflow && { workflow: query.workflow }),
  });
  const { value: doc, problem } = useLive(`/api/costs?${params}`, MINUTE);
  const chip = (text, pressed, change) => html`
    <button key=${text} class="chip" aria-pressed=${pressed} onClick=${() => updateQuery(change)}>
      ${text}
    </button>
  `;
  return html`
    <div class="page costs">
      <div class="top">
        <h1>Costs${query.workflow && ` for ${query.workflow}`}</h1>
        ${
          query.workflow &&
          html`<a class="button" href=${href("costs", [], { days: query.days })}>All workflows</a>`
        }
        <a class="button" href=${`api/costs.csv?${params}`} download>CSV</a>
      </div>
      <div class="filter">
        <span role="group" aria-label="Group by">
          ${GROUPINGS.map((kind) => chip(`by ${kind}`, by.split(":")[0] === kind, { by: kind }))}
        </span>
        <span role="group" aria-label="Time">
          ${PERIODS.map((n) => chip(count(n, "day"), n === days, { days: n }))}
        </span>
      </div>
      ${problem && html`<p class="problem">${problem}</p>`}
      ${doc?.rows.length === 0 && html`<p class="muted">No attempts finished in this period.</p>`}
      ${
        doc?.rows.length > 0 &&
        html`
          <div class="wide" tabindex="0" role="region" aria-label="Costs">
            <table>
              <thead>
                <tr>
                  ${[
                    by.split(":")[0],
                    "runs",
                    "CPU time",
                    "share",
                    "per run",
                    "over time",
                    "memory",
                    "peak",
                    "over time",
                    "read",
                    "written",
                  ].map((heading, i) => html`<th key=${i}>${heading}</th>`)}
                </tr>
              </thead>
              <tbody>
                ${doc.rows.map(
                  (row) => html`
                    <${Row}
                      key=${row.name}
                      row=${row}
                      total=${doc.total}
                      name=${
                        doc.by === "workflow"
                          ? html`
                            <a
                              href=${href("costs", [], {
                                days: query.days,
                                by: "task",
                                workflow: row.name,
                              })}
                            >
                              ${row.name}
                            </a>
                          `
                          : row.name || "(none)"
                      }
                    />
                  `,
                )}
              </tbody>
              ${doc.rows.length > 1 && html`<tfoot><${Row} row=${doc.total} name="All" /></tfoot>`}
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
            Only finished attempts are counted. "Per run" and "memory" are medians, and a percentage
            compares the later half of the runs with the earlier half.${" "}
            <a href="docs/costs">What is measured</a>
          </p>
        `
      }
    </div>
  `;
}

/** A table row. If r.exact is false, the peak memory is a lower bound. */
function Row({ row: r, name, total }) {
  const share = total && Math.round((100 * r.cpuMs) / Math.max(1, total.cpuMs));
  return html`
    <tr>
      <th scope="row">
        ${name}
        ${r.outOfMemory > 0 && html` <span class="bad">${r.outOfMemory} out of memory</span>`}
      </th>
      <td>${r.runs.toLocaleString("en")}</td>
      <td>${duration(r.cpuMs)}</td>
      <td>${total && `${share} %`}</td>
      <td>${duration(r.cpuMsMedian)}<${Trend} percent=${total && r.cpuTrend} /></td>
      <td><${Bars} values=${r.cpuMsOverTime} name="CPU time" format=${duration} /></td>
      <td>
        ${r.memoryMedian > 0 && bytes(r.memoryMedian)}
        <${Trend} percent=${total && r.memoryTrend} />
      </td>
      <td title=${r.exact ? null : "lower bound"}>
        ${r.memoryHighest > 0 && `${r.exact ? "" : "≥ "}${bytes(r.memoryHighest)}`}
      </td>
      <td><${Bars} values=${r.memoryOverTime} name="Memory" format=${bytes} /></td>
      <td>${bytes(r.readBytes)}</td>
      <td>${bytes(r.writtenBytes)}</td>
    </tr>
  `;
}

function Trend({ percent }) {
  return (
    Math.abs(percent ?? 0) >= MIN_TREND &&
    html` <span class="muted">${percent > 0 ? "+" : "−"}${Math.abs(percent)} %</span>`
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
