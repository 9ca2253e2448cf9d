// The period that charts show. It is in the URL, or else chosen to fit the last hour's activity.

import { clockTime, dueTime, timestamp } from "../format.js";
import { useLive } from "../live.js";
import { route, updateQuery } from "../router.js";
import { html } from "../view.js";

export const PERIODS = {
  "15m": { title: "15 min", span: "15 minutes", pollInterval: 5000 },
  hour: { title: "Hour", span: "hour", pollInterval: 5000 },
  day: { title: "Day", span: "day", pollInterval: 15_000 },
  week: { title: "Week", span: "week", pollInterval: 15_000 },
};

// An incident is fresh if the last 15 minutes have this many failures, and this share of the hour's.
const INCIDENT_FAILURES = 10;
const INCIDENT_SHARE = 0.75;

export const sum = (values) => values.reduce((a, b) => a + b, 0);

/**
 * Returns the period to show, given the series of the last hour.
 * @param {Partial<API["Flow"]>} hour
 */
export function defaultPeriod({
  stepMs = 60_000,
  failed,
  retried = [],
  completed = [],
  backlog = [],
}) {
  const total = (series) => sum(series.flat());
  const recent = (series) => total(series.map((values) => values.slice(-(15 * 60_000) / stepMs)));
  const failures = [failed, retried];
  const activity = [...failures, completed, backlog];
  if (total(activity) === 0) return "day";
  const isFresh = recent(failures) >= Math.max(INCIDENT_FAILURES, INCIDENT_SHARE * total(failures));
  return isFresh || recent(activity) === total(activity) ? "15m" : "hour";
}

/**
 * Polls path(period), and returns the result of useLive with the period.
 * @template {string} Path
 * @param {(period: string) => Path} path
 */
export function usePeriod(path) {
  const requested = Object.keys(PERIODS).find((name) => name === route.value.query.period);
  /** @type {any} */
  const hour = useLive(requested ? "" : path("hour"), 5000).value;
  const period = requested ?? (hour ? defaultPeriod(hour) : "hour");
  return { period, ...useLive(path(period), PERIODS[period].pollInterval) };
}

export function PeriodChips({ period }) {
  return html`
    <span role="group" aria-label="Period">
      ${Object.entries(PERIODS).map(
        ([name, { title }]) => html`
          <button key=${name} class="chip" aria-pressed=${name === period} onClick=${() => updateQuery({ period: name })}>
            ${title}
          </button>
        `,
      )}
    </span>
  `;
}

/** Formats the interval with the given index. */
export function stepText({ start, stepMs }, index) {
  const [from, to] = [start + index * stepMs, start + (index + 1) * stepMs];
  return stepMs < 60_000
    ? `${timestamp(from)} to ${timestamp(to)}`
    : `${dueTime(from)} to ${clockTime(to)}`;
}
