// What starts by itself in the next 24 hours.

import { useLive } from "../live.js";
import { due } from "../format.js";
import { html, useState } from "../view.js";

const ROWS = 12;
const FEW = 3; // due times that are written beside their marks
const HOUR = 3_600_000;
const TIME = new Intl.DateTimeFormat([], { hour: "2-digit", minute: "2-digit", hourCycle: "h23" });

export function Ahead({ workspace }) {
  const [all, setAll] = useState(false);
  const doc = useLive(
    `/api/due_times?${new URLSearchParams({ workspaceId: workspace, hours: 24 })}`,
    30_000,
  ).value;
  const rows = [
    ...Object.entries(doc?.schedules ?? {}),
    ...Object.entries(doc?.runs ?? {}).map(([name, planned]) => [`${name} (once)`, planned]),
  ].sort(([, a], [, b]) => a.times[0] - b.times[0]);
  if (rows.length === 0) return null;
  const share = (at) => `${(100 * (at - doc.from)) / (doc.until - doc.from)}%`;
  const first = new Date(doc.from).setMinutes(60, 0, 0);
  const hours = Array.from({ length: 8 }, (_, i) => first + 3 * i * HOUR).filter(
    (at) => at < doc.until - HOUR,
  );
  return html`
    <section class="ahead" aria-label="The next 24 hours">
      <div class="lane">
        <b>Next 24 hours</b>
        <div>
          ${hours.map(
            (at) => html`
              <span key=${at} class="quiet" style=${{ left: share(at) }}>${TIME.format(at)}</span>
            `,
          )}
        </div>
      </div>
      ${rows.slice(0, all ? undefined : ROWS).map(
        ([name, { times, more }]) => html`
          <div key=${name} class="lane">
            <span title=${name}>${name.split("/").pop()}</span>
            <div>
              ${times.map(
                (at) => html`
                  <i
                    key=${at}
                    class=${times.length > FEW ? "" : "wide"}
                    style=${{ left: share(at) }}
                    title=${`${name}, ${due(at)}`}
                  ></i>
                `,
              )}
              ${
                times.length <= FEW &&
                times.map(
                  (at) => html`
                    <span
                      key=${at}
                      class=${
                        (at - doc.from) / (doc.until - doc.from) > 0.85 ? "quiet before" : "quiet"
                      }
                      style=${{ left: share(at) }}
                    >
                      ${TIME.format(at)}
                    </span>
                  `,
                )
              }
              ${
                more &&
                html`<span class="quiet" style=${{ left: share(times.at(-1)) }}>and so on</span>`
              }
            </div>
          </div>
        `,
      )}
      ${
        rows.length > ROWS &&
        html`
          <button class="link" onClick=${() => setAll(!all)}>
            ${all ? "Show fewer" : `and ${rows.length - ROWS} more`}
          </button>
        `
      }
    </section>
  `;
}
