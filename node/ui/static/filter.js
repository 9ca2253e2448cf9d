// The filter query of the run list, such as `failed 4711 by:ann since:2d`. It is stored in the URL,
// so views can be shared.

import { formatTime, isLocalTime, parseTime } from "./filter-time.js";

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

/**
 * Times are in ms, or 0. qualifiers are terms such as by:ann, which the node parses. words are the
 * remaining terms, without quotes.
 * @typedef {{
 *   statuses: string[], workflow: string, failure: string, since: number, until: number,
 *   qualifiers: string[], words: string[],
 * }} Filter
 */

const QUALIFIER = /^(by|node|schedule|label|version):/;
const TIME_TERM = /^(?:since|until):(.*)$/;

/** Splits a query into terms. Quotes group words: `by:"Ann Lee"`. */
export function splitTerms(query) {
  return query.match(/(?:[^\s"]|"[^"]*"?)+/g) ?? [];
}

/**
 * Parses a query. Throws a user-facing error if it is invalid.
 * @param {string} query
 * @param {number} now
 * @param {string} [zone] the zone of times without an offset; defaults to the browser's
 */
export function parseFilter(query, now, zone) {
  /** @type {Filter} */
  const filter = {
    statuses: [],
    workflow: "",
    failure: "",
    since: 0,
    until: 0,
    qualifiers: [],
    words: [],
  };
  for (const term of splitTerms(query)) {
    const [, key, text] = term.match(/^(status|workflow|failure|since|until):(.*)$/) ?? [
      null,
      STATES.includes(term) ? "status" : "search",
      term,
    ];
    const unquoted = text.replaceAll('"', "");
    if (key === "search" && QUALIFIER.test(term)) {
      filter.qualifiers.push(term);
    } else if (key === "search") {
      if (unquoted.trim()) filter.words.push(unquoted);
    } else if (key === "status" && text.split(",").every((s) => STATES.includes(s))) {
      filter.statuses.push(...text.split(","));
    } else if (key === "status") {
      throw new Error(`Unknown state "${text}". Valid states: ${STATES.join(", ")}`);
    } else if (key === "workflow" || key === "failure") {
      filter[key] = unquoted;
    } else {
      filter[key] = parseTime(unquoted, now, zone);
      if (Number.isNaN(filter[key])) {
        throw new Error(
          `"${key}:${unquoted}" is not a valid time. Use a value such as ${key}:2d, ` +
            `${key}:36h, ${key}:18:30, ${key}:yesterday or ${key}:2026-12-24T18:30`,
        );
      }
    }
  }
  return filter;
}

/**
 * Returns the URL parameters for a query. They name the time zone if the query depends on it, so that
 * the URL selects the same runs everywhere.
 * @param {string} query
 * @param {string} [zone] defaults to the browser's
 */
export function toURLParams(query, zone = Intl.DateTimeFormat().resolvedOptions().timeZone) {
  const times = splitTerms(query).flatMap((term) => term.match(TIME_TERM)?.[1] ?? []);
  const isLocal = times.some((time) => isLocalTime(time.replaceAll('"', "")));
  return { q: query, tz: isLocal ? zone : "" };
}

/** Returns the /api/runs parameters for a filter. */
export function toParams(filter) {
  const params = {
    status: filter.statuses.join(","),
    workflow: filter.workflow,
    failure: filter.failure,
    since: filter.since,
    until: filter.until,
    search: [...filter.words.map(quoteWord), ...filter.qualifiers].join(" "),
  };
  return Object.fromEntries(Object.entries(params).filter(([, value]) => value));
}

/** @param {string} word */
function quoteWord(word) {
  return /\s/.test(word) || QUALIFIER.test(word) ? `"${word}"` : word;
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
  const terms = splitTerms(query).filter((term) => !TIME_TERM.test(term));
  if (since) terms.push(`since:${formatTime(since)}`);
  if (until) terms.push(`until:${formatTime(until)}`);
  return terms.join(" ");
}
