// A timeline of the runs scheduled for the next 24 hours.

import { withQuery } from "../api.js";
import { dueTime } from "../format.js";
import { useLive } from "../live.js";
import { html, useState } from "../view.js";

const MAX_ROWS = 12;
const MAX_LABELS = 3; // rows with more due times get unlabeled markers
const HOUR = 3_600_000;
const TIME_FORMAT = new Intl.DateTimeFormat([], {
  hour: "2-digit",
  minute: "2-digit",
  hourCycle: "h23",
});

export function Upcoming({ workspace }) {
  const [showAll, setShowAll] = useState(false);
  const doc = useLive(
    withQuery("/api/due_times", { workspaceId: workspace, hours: 24 }),
    30_000,
  ).value;
  const rows = [
    ...Object.entries(doc?.schedules ?? {}),
    ...Object.entries(doc?.runs ?? {}).map(
      ([name, planned]) => /** @type {const} */ ([`${name} (once)`, planned]),
    ),
  ].sort(([, a], [, b]) => a.times[0] - b.times[0]);
  if (!doc || rows.length === 0) return null;
  const position = (at) => `${(100 * (at - doc.from)) / (doc.until - doc.from)}%`;
  const first = new Date(doc.from).setMinutes(60, 0, 0);
  const hours = Array.from({ length: 8 }, (_, i) => first + 3 * i * HOUR).filter(
    (at) => at < doc.until - HOUR,
  );
  return html`
    <section class="upcoming" aria-label="The next 24 hours">
      <div class="lane">
        <b>Next 24 hours</b>
        <div>
          ${hours.map(
            (at) => html`
              <span key=${at} class="muted" style=${{ left: position(at) }}>
                ${TIME_FORMAT.format(at)}
              </span>
            `,
          )}
        </div>
      </div>
      ${rows.slice(0, showAll ? undefined : MAX_ROWS).map(
        ([name, { times, more, total }]) => html`
          <div key=${name} class="lane">
            <span title=${name}>${name.split("/").pop()}</span>
            <div>
              ${times.map(
                (at) => html`
                  <i
                    key=${at}
                    class=${times.length > MAX_LABELS ? "" : "wide"}
                    style=${{ left: position(at) }}
                    title=${`${name}, ${dueTime(at)}`}
                  ></i>
                `,
              )}
              ${
                times.length <= MAX_LABELS &&
                times.map(
                  (at) => html`
                    <span
                      key=${at}
                      class=${
                        (at - doc.from) / (doc.until - doc.from) > 0.85 ? "muted before" : "muted"
                      }
                      style=${{ left: position(at) }}
                    >
                      ${TIME_FORMAT.format(at)}
                    </span>
                  `,
                )
              }
              ${
                more &&
                html`
                  <span class="muted" style=${{ left: position(times.at(-1)) }}>${total ? `${total.toLocaleString("en")} in total` : "and so on"}</span>
                `
              }
            </div>
          </div>
        `,
      )}
      ${
        rows.length > MAX_ROWS &&
        html`
          <button class="link" onClick=${() => setShowAll(!showAll)}>
            ${showAll ? "Show fewer" : `and ${rows.length - MAX_ROWS} more`}
          </button>
        `
      }
    </section>
  `;
}
