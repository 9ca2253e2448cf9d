// Describes the started runs on the versions that a rollback has passed.

/**
 * Returns the number of runs that keep their version.
 * @param {API["StartedRuns"]} [started]
 */
export const leftBehind = (started) =>
  started ? started.staying.reduce((sum, { count }) => sum + count, started.movable) : 0;

/** Formats version numbers: "version 5", "versions 5 and 6". */
export function versionsText(versions) {
  const numbers = [...versions].sort((a, b) => a - b).map(String);
  return `version${numbers.length > 1 ? "s" : ""} ${new Intl.ListFormat("en").format(numbers)}`;
}
