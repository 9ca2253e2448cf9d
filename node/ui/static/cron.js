// The timing of a schedule, as users type it and in words.

import { interval } from "./format.js";
import { parseDuration } from "./units.js";
import "./vendor/cronstrue.js"; // defines globalThis.cronstrue

const FIVE_FIELDS = /^[\d*]\S*(\s+\S+){4}$/;
const INTERVAL = /^(\d+\s*(ms|[smhd])\s*)+$/;
const UNITS = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000, ms: 1 };

/**
 * Parses a schedule's timing into { cron } or { every } in ms. The node validates it.
 * @param {string} text
 */
export function parseTiming(text) {
  return INTERVAL.test(text.trim()) ? { every: parseDuration(text) } : { cron: text.trim() };
}

/**
 * Returns the text that parseTiming turns back into a timing.
 * @param {Partial<API["Schedule"]>} timing
 */
export function formatTiming({ cron, every }) {
  const ms = every ?? 0;
  const [unit, size] = Object.entries(UNITS).find(([, size]) => ms % size === 0) ?? ["ms", 1];
  return cron ?? `${ms / size}${unit}`;
}

/**
 * Returns whether a plain-English description of a cron expression would be misleading. A step
 * value restarts each hour or day, so it is not a fixed interval unless it divides that period
 * evenly. Two day fields can combine with "and" or with "or", and W depends on the schedule's
 * calendar.
 */
function isEasilyMisread(cron, calendar) {
  const [minute, hour = "", day = "*", , weekday = "*"] = cron.split(/\s+/);
  const isUneven = (field, period) => period % Number(/^\*\/(\d+)$/.exec(field)?.[1] ?? 1) !== 0;
  return (
    isUneven(minute, 60) ||
    isUneven(hour, 24) ||
    (day !== "*" && weekday !== "*") ||
    (Boolean(calendar) && /w/i.test(day))
  );
}

/**
 * Returns a schedule's cron expression or interval in words, without its time zone.
 * @param {Partial<API["Schedule"]>} timing
 */
export function describeTiming({ cron, every, calendar }) {
  if (!cron) return `Every ${interval(every)}`;
  // Phrases such as "last working day at 18:00" are already human-readable.
  if (!FIVE_FIELDS.test(cron) && !cron.startsWith("@")) return cron;
  if (isEasilyMisread(cron, calendar)) return cron;
  try {
    return globalThis.cronstrue
      .toString(cron, { use24HourTimeFormat: true })
      .replace(/^At (\d\d:\d\d)$/, "Every day at $1");
  } catch {
    return cron;
  }
}
