// A small bar chart of a workflow's latest runs.

import { focusWithArrowKeys } from "../arrow-keys.js";
import { now } from "../connection.js";
import { duration, timestamp } from "../format.js";
import { href } from "../router.js";
import { unhandledText } from "../run/unhandled-text.js";
import { html } from "../view.js";

/**
 * The latest runs as bars, the newest on the right. Height shows the duration, and color the state.
 * @param {Props<{ runs: API["LatestRun"][] }>} props
 */
export function LatestRuns({ runs }) {
  const elapsed = (r) =>
    (r.completedAt ?? now.value) - (r.rerunAt ?? r.createdAt) - (r.waitedMs ?? 0);
  const completed = runs.filter((r) => r.status === "completed");
  // A run that waits for days must not flatten the others.
  const max = Math.max(1, ...(completed.length ? completed : runs).map(elapsed));
  const status = (r) => (r.unhandledFailures ? `${r.status}, ${unhandledText(r)}` : r.status);
  return html`
    <span class="latest" onKeyDown=${focusWithArrowKeys}>
      ${[...runs].reverse().map(
        (r) => html`
          <a
            key=${r.runId}
            tabindex=${r === runs[0] ? 0 : -1}
            class=${r.unhandledFailures ? `${r.status} unhandled` : r.status}
            href=${href("run", [r.runId])}
            title=${`${timestamp(r.createdAt)}: ${status(r)}, ${duration(elapsed(r))}`}
            aria-label=${`${status(r)}, ${duration(elapsed(r))}`}
          >
            <i
              style=${{ height: `${Math.min(100, Math.max(12, (100 * elapsed(r)) / max))}%` }}
            ></i>
          </a>
        `,
      )}
    </span>
  `;
}
