// Finds the schedules that a new one would duplicate.

import { ExactNumber, parse } from "../api.js";
import { describeTiming } from "../cron.js";
import { plainJSON } from "../plain-json.js";

const MAX_LISTED = 5;

/** Returns JSON in which equal values are spelled alike, or undefined for undefined. */
function canonical(value) {
  return JSON.stringify(value, (_, v) => {
    if (v instanceof ExactNumber) return /^-?\d+$/.test(v.text) ? v : Number(v.text);
    if (v === null || typeof v !== "object" || Array.isArray(v)) return v;
    return Object.fromEntries(Object.entries(v).sort(([a], [b]) => (a < b ? -1 : 1)));
  });
}

/**
 * Returns the question to confirm if schedules already run the workflow with the same arguments, or
 * "". Their times do not matter: 02:00 and 03:00 are both a nightly run. named has the new arguments
 * as JSON.
 * @param {Record<string, API["Schedule"]>} schedules
 * @param {Props<{ parameters: API["Parameter"][] }>} form
 */
export function duplicateQuestion(schedules, { module, target, parameters, named }) {
  const fromJSON = (text) => (text ? canonical(parse(text)) : "default");
  const defaults = parameters.map((p) => fromJSON(p.default));
  const wanted = parameters.map((p, i) =>
    Object.hasOwn(named, p.name) ? fromJSON(named[p.name]) : defaults[i],
  );
  const stored = (value, i) =>
    !value || value.data?.type === "default" ? defaults[i] : canonical(plainJSON(value, true));
  const duplicates = Object.entries(schedules).filter(
    ([, s]) =>
      s.module === module &&
      s.target === target &&
      !s.each &&
      wanted.every((text, i) => text === stored(s.arguments[i], i)),
  );
  if (duplicates.length === 0) return "";
  const lines = duplicates
    .slice(0, MAX_LISTED)
    .map(
      ([name, s]) =>
        `${name}: ${describeTiming(s)}${s.cron ? ` ${s.timezone}` : ""}${s.paused ? " (paused)" : s.blocked ? " (cannot start)" : ""}`,
    );
  if (duplicates.length > MAX_LISTED)
    lines.push(`and ${duplicates.length - MAX_LISTED} more on the Schedules page`);
  return `${target} is already scheduled with these arguments:\n\n${lines.join("\n")}\n\nCreate another schedule?`;
}
