// The last 30 days, with a row for each workflow and a cell for each day.

import { withQuery } from "../api.js";
import { focusWithArrowKeys } from "../arrow-keys.js";
import { withTimeRange } from "../filter.js";
import { count, isoDate } from "../format.js";
import { useLive } from "../live.js";
import { PageHeader } from "../page-header.js";
import { href } from "../router.js";
import { html, useEffect, useRef } from "../view.js";

const DAYS = 30;
const FAILED_STATES = ["failed", "abandoned"];
const STATES = ["completed", "failed", "abandoned", "cancelled", "running", "waiting", "queued"];

/** Returns a day's worst state, the fraction of runs in that state, and a description. */
export function summarizeDay(counts) {
  const states = STATES.filter((state) => counts?.[state]);
  if (states.length === 0) return { kind: "", text: "no runs" };
  const kind = FAILED_STATES.some((state) => counts[state]) ? "failed" : states[0];
  const share =
    kind === "failed"
      ? FAILED_STATES.reduce((n, state) => n + (counts[state] ?? 0), 0) /
        states.reduce((n, state) => n + counts[state], 0)
      : 1;
  return {
    kind,
    share,
    text: states.map((state) => `${counts[state].toLocaleString("en")} ${state}`).join(", "),
  };
}

/** A day's cell. The smaller the share of failed runs, the paler it is. */
function Day({ kind, share = 1 }) {
  return html`<i class=${`day ${kind}`} style=${{ opacity: 0.4 + 0.6 * share }}></i>`;
}

function Legend() {
  return html`
    <ul class="metadata days-legend" aria-label="Legend">
      <li><${Day} kind="completed" />Completed, none failed</li>
      <li><${Day} kind="failed" share=${0.1} />Some failed</li>
      <li><${Day} kind="failed" />All failed</li>
      <li><${Day} kind="running" />Running or queued</li>
      <li><${Day} kind="waiting" />Waiting for an answer</li>
      <li><${Day} kind="cancelled" />Cancelled</li>
    </ul>
  `;
}

export function Days({ workspace }) {
  const timezone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  const { value: doc, problem } = useLive(
    withQuery("/api/days", { workspaceId: workspace, days: DAYS, timezone }),
    60_000,
  );
  const rows = Object.entries(doc?.workflows ?? {}).sort(([a], [b]) => a.localeCompare(b));
  const scroller = useRef(null);
  // Scroll to today.
  useEffect(() => {
    if (scroller.current) scroller.current.scrollLeft = scroller.current.scrollWidth;
  }, [rows.length > 0]);
  const shortNames = Object.fromEntries(
    rows.map(([name]) => [
      name,
      rows.filter(([other]) => other.endsWith(`/${name.split("/").pop()}`)).length > 1
        ? name
        : name.split("/").pop(),
    ]),
  );
  const runsURL = (name, i) => {
    return href("runs", [], {
      q: withTimeRange(`workflow:${name}`, doc?.days[i], doc?.days[i + 1]),
    });
  };
  return html`
    <div class="page">
      <${PageHeader} />
      ${problem && html`<p class="problem">${problem}</p>`}
      ${doc && rows.length === 0 && html`<p class="muted">No runs in this period.</p>`}
      ${
        doc &&
        rows.length > 0 &&
        html`
          <${Legend} />
          <div class="wide" ref=${scroller}>
            <table class="days">
              <thead>
                <tr>
                  <th>${count(rows.length, "workflow")}</th>
                  ${doc.days.map((at, i) =>
                    (doc.days.length - 1 - i) % 7 === 0
                      ? html`<th key=${at}>${isoDate(at)}</th>`
                      : html`<td key=${at}></td>`,
                  )}
                </tr>
              </thead>
              <tbody>
                ${rows.map(
                  ([name, days]) => html`
                    <tr key=${name} onKeyDown=${focusWithArrowKeys}>
                      <th scope="row" title=${name}>${shortNames[name]}</th>
                      ${days.map((counts, i) => {
                        const { kind, share, text } = summarizeDay(counts);
                        const label = `${isoDate(doc.days[i])}: ${text}`;
                        return html`
                          <td key=${i}>
                            ${
                              kind
                                ? html`
                                  <a
                                    href=${runsURL(name, i)}
                                    title=${label}
                                    aria-label=${label}
                                    tabindex=${
                                      i ===
                                      days.findLastIndex(
                                        (dayCounts) => summarizeDay(dayCounts).kind,
                                      )
                                        ? 0
                                        : -1
                                    }
                                  >
                                    <${Day} kind=${kind} share=${share} />
                                  </a>
                                `
                                : ""
                            }
                          </td>
                        `;
                      })}
                    </tr>
                  `,
                )}
              </tbody>
            </table>
          </div>
        `
      }
    </div>
  `;
}
