// The filter query of the run list, such as `failed 4711 by:ann since:2d`. It is stored in the URL,
// so views can be shared.

export const STATES = [
  "queued",
  "running",
  "waiting",
  "completed",
  "failed",
  "cancelled",
  "abandoned",
  "backlog",
  "retrying",
];

const UNITS = { m: 60_000, h: 3_600_000, d: 86_400_000 };

/**
 * Parses a time: `2d`, `36h` or `30m` ago, `today`, `yesterday`, the most recent `18:30`, or a
 * date. A day can include a time: `yesterday 18:30`.
 */
function parseTime(key, text, now) {
  const [, n, unit] = text.match(/^(\d+(?:\.\d+)?)([mhd])$/) ?? [];
  if (unit) return Math.round(now - n * UNITS[unit]);
  const [, day, hour = 0, minute = 0] =
    text.match(/^(today|yesterday)?(?:(?:^|[ T])(\d{1,2}):(\d\d))?$/) ?? [];
  const date = new Date(now);
  if (text && (day || hour) && hour < 24 && minute < 60) {
    date.setHours(hour, minute, 0, 0);
    if (day === "yesterday" || (!day && date > now)) date.setDate(date.getDate() - 1);
    return date.getTime();
  }
  date.setTime(new Date(/^\d{4}-\d\d-\d\d$/.test(text) ? `${text}T00:00` : text).getTime());
  if (!Number.isNaN(date.getTime())) return date.getTime();
  throw new Error(
    `"${key}:${text}" is not a valid time. Use a value such as ${key}:2d, ` +
      `${key}:36h, ${key}:18:30, ${key}:yesterday or ${key}:2026-12-24T18:30`,
  );
}

/** Splits a query into terms. Quotes group words: `by:"Ann Lee"`. */
export function splitTerms(query) {
  return query.match(/(?:[^\s"]|"[^"]*"?)+/g) ?? [];
}

/**
 * Parses a query into { statuses, workflow, failure, since, until, search }, with times in ms.
 * Throws a user-facing error if the query is invalid.
 */
export function parseFilter(query, now) {
  const filter = { statuses: [], workflow: "", failure: "", since: 0, until: 0, search: [] };
  for (const term of splitTerms(query)) {
    const [, key, text] = term.match(/^(status|workflow|failure|since|until):(.*)$/) ?? [
      null,
      STATES.includes(term) ? "status" : "search",
      term,
    ];
    // The node searches arguments, errors, users and so on.
    if (key === "search") {
      filter.search.push(term);
    } else if (key === "status" && text.split(",").every((s) => STATES.includes(s))) {
      filter.statuses.push(...text.split(","));
    } else if (key === "status") {
      throw new Error(`Unknown state "${text}". Valid states: ${STATES.join(", ")}`);
    } else if (key === "workflow" || key === "failure") {
      filter[key] = text.replaceAll('"', "");
    } else {
      filter[key] = parseTime(key, text.replaceAll('"', ""), now);
    }
  }
  return filter;
}

/** Returns the /api/runs parameters for a filter. */
export function toParams(filter) {
  const params = {
    status: filter.statuses.join(","),
    workflow: filter.workflow,
    failure: filter.failure,
    since: filter.since,
    until: filter.until,
    search: filter.search.join(" "),
  };
  return Object.fromEntries(Object.entries(params).filter(([, value]) => value));
}

/** Returns the query with a state toggled. */
export function toggleState(query, state) {
  const terms = splitTerms(query);
  return (
    terms.includes(state)
      ? terms.filter((term) => term !== state)
      : [state, ...terms.filter((term) => !STATES.includes(term))]
  ).join(" ");
}

/** Returns the value of a name:value term, such as ann in by:ann, or "" if there is none. */
export function getTerm(query, name) {
  return (
    splitTerms(query)
      .find((term) => term.startsWith(`${name}:`))
      ?.slice(name.length + 1)
      .replaceAll('"', "") ?? ""
  );
}

/** Returns the query with a name:value term replaced, or removed if value is empty. */
export function withTerm(query, name, value) {
  const terms = splitTerms(query).filter((term) => !term.startsWith(`${name}:`));
  if (value) terms.push(`${name}:${/\s/.test(value) ? `"${value}"` : value}`);
  return terms.join(" ");
}

/** Returns the query with its time range replaced, or removed if none is given. */
export function withTimeRange(query, since, until) {
  const terms = splitTerms(query).filter((term) => !/^(since|until):/.test(term));
  const formatLocalTime = (ms) =>
    new Date(ms - new Date(ms).getTimezoneOffset() * 60_000).toISOString().slice(0, 16);
  if (since) terms.push(`since:${formatLocalTime(since)}`);
  if (until) terms.push(`until:${formatLocalTime(until)}`);
  return terms.join(" ");
}
