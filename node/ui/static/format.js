// How the page writes texts, times and sizes.

/**
 * A text with control characters and invisible ones as codes, so that what a run says cannot look like other text: U+202E turns
 * the direction of what follows. Line ends and tabs stay. The CLI has the same rule.
 */
export function visible(text) {
  return text.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, (c) => {
    const code = c.codePointAt(0);
    if (c === "\n" || c === "\t") return c;
    return code < 0x100 ? `\\x${code.toString(16).padStart(2, "0")}` : `\\u{${code.toString(16)}}`;
  });
}

/** Milliseconds as a person reads them. */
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

/** How long ago something was, in short. */
export function ago(ms) {
  const minutes = Math.floor(ms / 60_000);
  if (minutes < 1) return "now";
  return minutes < 60
    ? `${minutes} min`
    : minutes < 48 * 60
      ? `${Math.floor(minutes / 60)} h`
      : `${Math.floor(minutes / 1440)} d`;
}

const TIME = new Intl.DateTimeFormat([], { timeStyle: "medium", hourCycle: "h23" }); // to make one takes longer than to use it a hundred times

/** A point in time, the day only when it is not today. */
export function clock(ms) {
  const at = new Date(ms);
  const time = TIME.format(at);
  return at.toDateString() === new Date().toDateString()
    ? time
    : `${at.toLocaleDateString()} ${time}`;
}

const formats = new Map(); // by zone

/** The parts of a time as the clocks of a time zone show it; those of this browser without a zone, or if it does not know the zone. */
function parts(ms, zone) {
  if (!formats.has(zone)) {
    const options = {
      weekday: "short",
      year: "numeric",
      month: "short",
      day: "numeric",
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
  const at = Object.fromEntries(
    formats
      .get(zone)
      .formatToParts(ms)
      .map(({ type, value }) => [type, value]),
  );
  return { ...at, date: Date.parse(`${at.month} ${at.day}, ${at.year} UTC`) / 86_400_000 };
}

/** A due time: "Today 08:30", "Tomorrow 08:30", "Mon, Dec 28 07:00". It is that of a time zone, and what clocks here show stands behind it if they differ. */
export function due(ms, zone, now = Date.now()) {
  const time = (p) => `${p.hour}:${p.minute}`;
  const day = (p, today) =>
    ({ "-1": "Yesterday", 0: "Today", 1: "Tomorrow" })[p.date - today.date] ??
    `${p.weekday}, ${p.month} ${p.day}${p.year === today.year ? "" : ` ${p.year}`}`;
  const [at, here] = [parts(ms, zone), parts(ms)];
  const text = `${day(at, parts(now, zone))} ${time(at)}`;
  return time(here) === time(at)
    ? text
    : `${text} (${here.date === at.date ? "" : `${day(here, parts(now))} `}${time(here)} here)`;
}

/** A number of bytes. */
export function bytes(n) {
  const units = ["bytes", "KiB", "MiB", "GiB", "TiB"];
  let i = 0;
  for (; n >= 1024 && i < units.length - 1; i++) n /= 1024;
  return `${i ? n.toFixed(1) : n} ${n === 1 && i === 0 ? "byte" : units[i]}`;
}

/** A number with its noun: "1 step", "10,000 steps". */
export function count(n, one, many = `${one}s`) {
  return `${n.toLocaleString("en")} ${n === 1 ? one : many}`;
}
