// The times in the filter of the run list.

import { utcOffset } from "./format.js";

const DAY = 86_400_000;
const UNITS = { m: 60_000, h: 3_600_000, d: DAY };
const RELATIVE = /^(\d+(?:\.\d+)?)([mhd])$/;
const RECENT = /^(today|yesterday)?(?:(?:^|[ T])([01]?\d|2[0-3]):([0-5]\d))?$/;
const ABSOLUTE = /^(\d{4}-\d\d-\d\d)(?:[ T](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(Z|[+-]\d\d:\d\d)?)?$/;

/**
 * Reports whether the meaning of a time depends on the time zone.
 * @param {string} text
 */
export function isLocalTime(text) {
  return !RELATIVE.test(text) && !text.match(ABSOLUTE)?.[3];
}

/**
 * Converts what the clocks of a zone show, given as if it were UTC, to a timestamp.
 * @param {number} wallTime
 * @param {string | undefined} zone
 */
function fromWallTime(wallTime, zone) {
  const estimate = wallTime - utcOffset(wallTime, zone);
  return wallTime - utcOffset(estimate, zone);
}

/**
 * Parses a time: `2d`, `36h` or `30m` ago, `today`, `yesterday`, the most recent `18:30`, or a date.
 * A day can include a time: `yesterday 18:30`. Returns NaN for anything else.
 * @param {string} text
 * @param {number} now
 * @param {string} [zone] defaults to the browser's
 */
export function parseTime(text, now, zone) {
  const relative = text.match(RELATIVE);
  if (relative) return Math.round(now - Number(relative[1]) * UNITS[relative[2]]);
  const recent = text && text.match(RECENT);
  if (recent) {
    const [, day, hour = 0, minute = 0] = recent;
    const wallNow = now + utcOffset(now, zone);
    const today = new Date(wallNow).setUTCHours(Number(hour), Number(minute), 0, 0);
    const isYesterday = day === "yesterday" || (!day && today > wallNow);
    return fromWallTime(isYesterday ? today - DAY : today, zone);
  }
  const [, date, time = "00:00", offset] = text.match(ABSOLUTE) ?? [];
  // Date.parse moves February 30 to March.
  if (!date || !new Date(date).toJSON()?.startsWith(date)) return NaN;
  const parsed = Date.parse(`${date}T${time}${offset ?? "Z"}`);
  return offset || Number.isNaN(parsed) ? parsed : fromWallTime(parsed, zone);
}

/**
 * Formats a timestamp in the browser's zone, with its offset: "2026-12-24T18:30+01:00".
 * @param {number} ms
 */
export function formatTime(ms) {
  const offset = utcOffset(ms);
  const wallTime = new Date(ms + offset).toISOString().slice(0, 16);
  if (offset === 0) return `${wallTime}Z`;
  const size = new Date(Math.abs(offset)).toISOString().slice(11, 16);
  return `${wallTime}${offset > 0 ? "+" : "-"}${size}`;
}
