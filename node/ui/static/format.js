// Formatting of text, times and sizes.

/**
 * Escapes control and invisible characters, so that a run's output cannot spoof other text (U+202E,
 * for example, reverses the text direction). Newlines and tabs are kept. The CLI applies the same
 * rule.
 */
export function escapeInvisible(text) {
  return text.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, (c) => {
    const code = c.codePointAt(0);
    if (c === "\n" || c === "\t") return c;
    return code < 0x100 ? `\\x${code.toString(16).padStart(2, "0")}` : `\\u{${code.toString(16)}}`;
  });
}

/** Formats a duration given in milliseconds. */
export function duration(ms) {
  if (ms === null || ms === undefined || Number.isNaN(ms)) return "";
  if (ms < 1000) return `${Math.max(0, Math.round(ms))} ms`;
  if (ms < 59_950) return `${(ms / 1000).toFixed(ms < 9_950 ? 1 : 0)} s`;
  const seconds = Math.round(ms / 1000);
  const minutes = Math.floor(seconds / 60);
  if (minutes < 10) return `${minutes} min ${seconds % 60} s`;
  if (minutes < 60) return `${Math.round(seconds / 60)} min`;
  if (minutes < 48 * 60) return `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
  return `${Math.round(minutes / 1440)} days`;
}

/** Formats a duration that a user has chosen, without a zero remainder: "1 h". */
export function interval(ms) {
  return duration(ms).replace(/ 0 (s|min)$|\.0(?= s)/, "");
}

/** Formats an age in short form. */
export function ago(ms) {
  const minutes = Math.floor(ms / 60_000);
  if (minutes < 1) return "now";
  return minutes < 60
    ? `${minutes} min`
    : minutes < 48 * 60
      ? `${Math.floor(minutes / 60)} h`
      : `${Math.floor(minutes / 1440)} d`;
}

/** Formats an age as a point in the past: "just now", "5 min ago". */
export function timeAgo(ms) {
  return ms < 60_000 ? "just now" : `${ago(ms)} ago`;
}

/** Says when a retry is due, given the time that remains: "in 20 s", "due now". */
export function timeUntil(ms) {
  return ms > 0 ? `in ${interval(Math.ceil(ms / 1000) * 1000)}` : "due now";
}

const pad = (n) => String(n).padStart(2, "0");

/** Formats a local date as in the CLI, the node's messages and filters: "2026-12-24". */
export function isoDate(ms) {
  const date = new Date(ms);
  return `${date.getFullYear()}-${pad(date.getMonth() + 1)}-${pad(date.getDate())}`;
}

/** Formats a local time of day: "08:30". */
export function clockTime(ms) {
  const date = new Date(ms);
  return `${pad(date.getHours())}:${pad(date.getMinutes())}`;
}

/** Formats a timestamp, omitting the date if it is today. */
export function timestamp(ms) {
  const date = new Date(ms);
  const time = [date.getHours(), date.getMinutes(), date.getSeconds()].map(pad).join(":");
  return isoDate(ms) === isoDate(Date.now()) ? time : `${isoDate(ms)} ${time}`;
}

const formats = new Map(); // by zone

/**
 * Returns the parts of a timestamp in a time zone. Uses the browser's zone if zone is missing or
 * unknown.
 * @returns {Record<string, any>}
 */
function dateParts(ms, zone) {
  if (!formats.has(zone)) {
    /** @type {Intl.DateTimeFormatOptions} */
    const options = {
      weekday: "short",
      year: "numeric",
      month: "2-digit",
      day: "2-digit",
      hour: "2-digit",
      minute: "2-digit",
      hourCycle: "h23",
    };
    let format;
    try {
      format = new Intl.DateTimeFormat("en", { ...options, timeZone: zone });
    } catch {
      format = new Intl.DateTimeFormat("en", options);
    }
    formats.set(zone, format);
  }
  const fields = Object.fromEntries(
    formats
      .get(zone)
      .formatToParts(ms)
      .map(({ type, value }) => [type, value]),
  );
  const iso = `${fields.year}-${fields.month}-${fields.day}`;
  return { ...fields, iso, date: Date.parse(iso) / 86_400_000 };
}

/**
 * Formats a due time in a time zone: "Today 08:30", "Tomorrow 08:30", "Mon 2026-12-28 07:00".
 * Appends the local time if it differs.
 */
export function dueTime(ms, zone, now = Date.now()) {
  const time = (p) => `${p.hour}:${p.minute}`;
  const day = (p, today) =>
    ({ "-1": "Yesterday", 0: "Today", 1: "Tomorrow" })[p.date - today.date] ??
    `${p.weekday} ${p.iso}`;
  const [zoned, local] = [dateParts(ms, zone), dateParts(ms)];
  const text = `${day(zoned, dateParts(now, zone))} ${time(zoned)}`;
  return time(local) === time(zoned)
    ? text
    : `${text} (${local.date === zoned.date ? "" : `${day(local, dateParts(now))} `}${time(local)} here)`;
}

/**
 * Returns the ms by which a time zone is ahead of UTC at a timestamp.
 * @param {number} ms
 * @param {string} [zone] defaults to the browser's
 */
export function utcOffset(ms, zone) {
  const { iso, hour, minute } = dateParts(ms, zone);
  return Date.parse(`${iso}T${hour}:${minute}Z`) - Math.floor(ms / 60_000) * 60_000;
}

/** Adds the weekday to a date such as "2026-12-28". */
export function withWeekday(date) {
  return `${dateParts(Date.parse(date), "UTC").weekday} ${date}`;
}

/** Formats a size in bytes. */
export function bytes(n) {
  const units = ["bytes", "KiB", "MiB", "GiB", "TiB"];
  let i = 0;
  for (; n >= 1024 && i < units.length - 1; i++) n /= 1024;
  return `${i ? n.toFixed(1) : n} ${n === 1 && i === 0 ? "byte" : units[i]}`;
}

/** Formats a count with its noun: "1 step", "10,000 steps". */
export function count(n, singular, plural = `${singular}s`) {
  return `${n.toLocaleString("en")} ${n === 1 ? singular : plural}`;
}

/** Returns a run's name. All crontab commands share one workflow, so their runs use the schedule's name. */
export function runName(run) {
  return (run.module === "coflux.shell" && run.schedule) || run.target;
}

/** Returns the name to show for a user. A mesh creates the token "first" for its administrator. */
export function userName(name) {
  return name === "first" ? "administrator" : name;
}

/** Returns " until TIME", or "" for the year 9999, which stands for no end. */
export const untilText = (ms) => (ms >= Date.UTC(9999, 0) ? "" : ` until ${timestamp(ms)}`);
