// The due times for which schedules have started no run, although each is separate work.

import { post } from "../api.js";
import { ItemButton, Report, useChanges } from "../changes.js";
import { count } from "../format.js";
import { href } from "../router.js";
import { html } from "../view.js";

const localTime = (text) => text.slice(0, 19).replace("T", " ").replace(/:00$/, "");

/** @param {API["MissingTimes"]} range */
const rangeText = ({ from, to, count: times }) =>
  from === to
    ? localTime(from)
    : `${count(times, "time")} from ${localTime(from)} to ${localTime(to)}`;

/** @param {Props<{ failures: API["Failures"] }>} props */
export function MissingTimes({ workspace, failures: { missing = [], missingCount = 0 }, refresh }) {
  const changes = useChanges("submit", refresh);
  /** @param {API["MissingTimes"]} range */
  const dismiss = ({ schedule, first, last }) =>
    changes.run(async () => {
      await post("/api/dismiss_missing", { workspaceId: workspace, name: schedule, first, last });
      return [`Dismissed missing times of ${schedule}.`];
    });
  return html`
    <${Report} changes=${changes} />
    ${
      missing.length > 0 &&
      html`
        <section class="unknown-effects" aria-label="Missing times">
          <p><b>Missing times.</b> Each is listed until it has a run, or is dismissed.</p>
          ${missing.map(
            (range) => html`
              <div class="card" key=${`${range.schedule} ${range.first}`}>
                <p><b>${range.schedule}</b> ${rangeText(range)}</p>
                <p class="muted">
                  ${range.merged ? "Several older ranges, with runs between them." : `Skipped, because ${range.reason}.`}
                </p>
                <p>
                  <a class="button" href=${href("schedules", [], { name: range.schedule })}>Backfill…</a>${" "}
                  <${ItemButton} changes=${changes} label="Dismiss" name=${`${range.schedule} ${rangeText(range)}`} onClick=${() => dismiss(range)} />
                </p>
              </div>
            `,
          )}
          ${
            missing.length < missingCount &&
            html`<p class="muted">Showing the oldest ${missing.length} of ${count(missingCount, "range")}. 'coflux failures --limit' shows more.</p>`
          }
        </section>
      `
    }
  `;
}
