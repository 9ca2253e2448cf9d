// A step can be rerun days after its workflow has ended. The timeline skips the time in between.

/**
 * Returns the periods { from, to } after end in which no attempt was queued or running, and which
 * lasted longer than the workflow itself, from start to end. end is 0 while it is running.
 */
export function findIdleGaps(steps, start, end) {
  if (!end) return [];
  const later = [...steps]
    .flatMap((step) => step.attempts.filter((a) => (a.completedAt ?? Infinity) > end))
    .sort((a, b) => a.createdAt - b.createdAt);
  const gaps = [];
  let busyUntil = end;
  for (const { createdAt, completedAt } of later) {
    if (createdAt - busyUntil > end - start) gaps.push({ from: busyUntil, to: createdAt });
    busyUntil = Math.max(busyUntil, completedAt ?? Infinity);
  }
  return gaps;
}

/** Returns the timestamp at, minus the gap time that precedes it. */
export const withoutGaps = (gaps, at) =>
  gaps.reduce((time, { from, to }) => time - Math.max(0, Math.min(at, to) - from), at);
