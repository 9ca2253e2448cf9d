// The filter line of the runs: `failed 4711 by:ann since:2d`. It is in the address, so a view can be sent to a colleague.

export const STATES = [
  "queued",
  "running",
  "waiting",
  "completed",
  "failed",
  "cancelled",
  "abandoned",
];

const UNITS = { m: 60_000, h: 3_600_000, d: 86_400_000 };

/** The time that a word means: `2d`, `36h` and `30m` ago, `today`, `yesterday`, the latest `18:30`, or a date. A day may have a time: `yesterday 18:30`. */
function moment(key, text, now) {
  const [, n, unit] = text.match(/^(\d+(?:\.\d+)?)([mhd])$/) ?? [];
  if (unit) return Math.round(now - n * UNITS[unit]);
  const [, day, hour = 0, minute = 0] =
    text.match(/^(today|yesterday)?(?:(?:^|[ T])(\d{1,2}):(\d\d))?$/) ?? [];
  const at = new Date(now);
  if (text && (day || hour) && hour < 24 && minute < 60) {
    at.setHours(hour, minute, 0, 0);
    if (day === "yesterday" || (!day && at > now)) at.setDate(at.getDate() - 1);
    return at.getTime();
  }
  at.setTime(new Date(/^\d{4}-\d\d-\d\d$/.test(text) ? `${text}T00:00` : text).getTime());
  if (!Number.isNaN(at.getTime())) return at.getTime();
  throw new Error(
    `"${key}:${text}" is no time. Write it like ${key}:2d, ${key}:36h, ${key}:18:30, ${key}:yesterday or ${key}:2026-12-24T18:30`,
  );
}

/** The words of a line. Quotes keep some together: `by:"Ann Lee"`. */
export function wordsOf(line) {
  return line.match(/(?:[^\s"]|"[^"]*"?)+/g) ?? [];
}

/** Reads the line: { statuses, workflow, since, until, search }, with times in ms. It throws a sentence if it makes no sense. */
export function parseFilter(line, now) {
  const filter = { statuses: [], workflow: "", since: 0, until: 0, search: [] };
  for (const word of wordsOf(line)) {
    const [, key, text] = word.match(/^(status|workflow|since|until):(.*)$/) ?? [
      null,
      STATES.includes(word) ? "status" : "search",
      word,
    ];
    if (key === "search") {
      filter.search.push(word);
    } // the node looks for it in arguments, errors, people, ...
    else if (key === "status" && text.split(",").every((s) => STATES.includes(s))) {
      filter.statuses.push(...text.split(","));
    } else if (key === "status") {
      throw new Error(`There is no state "${text}". There are ${STATES.join(", ")}`);
    } else if (key === "workflow") {
      filter.workflow = text.replaceAll('"', "");
    } else {
      filter[key] = moment(key, text.replaceAll('"', ""), now);
    }
  }
  return filter;
}

/** The parameters of /api/runs for a filter. */
export function parameters(filter) {
  const given = {
    status: filter.statuses.join(","),
    workflow: filter.workflow,
    since: filter.since,
    until: filter.until,
    search: filter.search.join(" "),
  };
  return Object.fromEntries(Object.entries(given).filter(([, value]) => value));
}

/** The line with a state switched on or off. */
export function toggled(line, state) {
  const words = wordsOf(line);
  return (
    words.includes(state)
      ? words.filter((w) => w !== state)
      : [state, ...words.filter((w) => !STATES.includes(w))]
  ).join(" ");
}

/** The value that the line gives a fact, as ann in by:ann; "" for none. */
export function factOf(line, name) {
  return (
    wordsOf(line)
      .find((w) => w.startsWith(`${name}:`))
      ?.slice(name.length + 1)
      .replaceAll('"', "") ?? ""
  );
}

/** The line with another value for a fact; without one, it has none. */
export function withFact(line, name, value) {
  const words = wordsOf(line).filter((w) => !w.startsWith(`${name}:`));
  if (value) words.push(`${name}:${/\s/.test(value) ? `"${value}"` : value}`);
  return words.join(" ");
}

/** The line with another span of time; without one, it has none. */
export function during(line, since, until) {
  const words = wordsOf(line).filter((w) => !/^(since|until):/.test(w));
  const local = (ms) =>
    new Date(ms - new Date(ms).getTimezoneOffset() * 60_000).toISOString().slice(0, 16);
  if (since) words.push(`since:${local(since)}`);
  if (until) words.push(`until:${local(until)}`);
  return words.join(" ");
}
