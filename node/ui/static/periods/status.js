// The statuses of periods. Each has a symbol, so that none depends on color.

import { html } from "../view.js";

const SYMBOLS = {
  done: "✓",
  running: "▸",
  failed: "✕",
  missing: "?",
  outdated: "↻",
  dismissed: "–",
};

/** The statuses that a backfill fixes. */
export const PROBLEMS = ["failed", "missing", "outdated"];

/** The symbol of a status. Without one, it is an empty cell. */
export function Mark({ status }) {
  return html`<i class=${`period-mark ${status ?? "none"}`} aria-hidden="true">${SYMBOLS[status]}</i>`;
}

/**
 * Counts periods by status, and explains the symbols.
 * @param {Props<{ counts: API["PeriodCounts"] }>} props
 */
export function Counts({ counts }) {
  const statuses = Object.keys(SYMBOLS).filter((status) => counts[status] > 0);
  return html`
    <ul class="period-counts">
      ${statuses.map(
        (status) =>
          html`<li key=${status}><${Mark} status=${status} />${counts[status].toLocaleString("en")} ${status}</li>`,
      )}
    </ul>
  `;
}
