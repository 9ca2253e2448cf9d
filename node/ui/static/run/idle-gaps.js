// A step can be rerun days after its workflow has ended, and a question can be open for days. The
// timeline skips these periods.

const MIN_WAIT = 5000; // ms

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

/**
 * Returns the periods { from, to } in which a question was open and no attempt started or ended.
 * answeredAt has the time of each answer, or Infinity for a question that is still open.
 */
export function findWaits(steps, start, answeredAt) {
  if (answeredAt.length === 0) return [];
  const events = [...steps]
    .flatMap((step) => step.attempts.flatMap((a) => [a.createdAt, a.assignedAt, a.completedAt]))
    .filter((at) => at >= start)
    .sort((a, b) => b - a);
  const waits = new Map(); // by start, as consecutive questions can share one
  for (const to of [...answeredAt].sort((a, b) => a - b)) {
    const from = events.find((at) => at < to);
    if (from) waits.set(from, { from, to, isWait: true });
  }
  return [...waits.values()];
}

/** Returns the gaps, and the waits that are longer than all the work from start to end, in order. */
export function withLongWaits(gaps, waits, start, end) {
  const clipped = waits.map((wait) => ({ ...wait, to: Math.min(wait.to, end) }));
  const work = withoutGaps([...gaps, ...clipped], end) - start;
  const long = clipped.filter(({ from, to }) => to - from > Math.max(work, MIN_WAIT));
  return [...gaps, ...long].sort((a, b) => a.from - b.from);
}

/** Returns the timestamp at, minus the gap time that precedes it. */
export const withoutGaps = (gaps, at) =>
  gaps.reduce((time, { from, to }) => time - Math.max(0, Math.min(at, to) - from), at);
