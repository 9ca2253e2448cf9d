// Describes the tasks that failed although nothing received their errors.

import { count } from "../format.js";
import { stripColors } from "../log/ansi.js";

/**
 * Returns undefined if the run has no such tasks.
 * @param {API["RunSummary"] | API["RunInfo"]} run
 */
export function unhandledText({ unhandledFailures, unhandledError }) {
  if (!unhandledFailures) return undefined;
  return `${count(unhandledFailures, "task")} failed${unhandledError ? `: ${stripColors(unhandledError)}` : ""}`;
}
