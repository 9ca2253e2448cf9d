import { STATES, countStates } from "./calls.js";

export const MIN_GROUP_SIZE = 4; // sibling steps of one task that are displayed as one

/**
 * Returns the length of the leading arguments that all calls share. Rows show only the arguments
 * after them.
 */
function commonPrefixLength(calls) {
  let prefix = calls[0];
  for (const call of calls) {
    while (!call.startsWith(prefix)) prefix = prefix.slice(0, -1);
  }
  const end = prefix.lastIndexOf(", ");
  return end < 0 ? 0 : end + 2;
}

/** Returns the key of the group that a step would belong to. */
export const groupKey = (step) => `${step.parent}/${step.kind}`;

/** Sibling steps of the same task, displayed as one row. */
export class StepGroup {
  constructor(first) {
    this.key = groupKey(first);
    this.name = first.name;
    this.steps = [];
  }

  /**
   * Updates the counts, and assigns each attempt a lane so that concurrent attempts do not overlap.
   * current holds the steps to count, excluding steps that a rerun has superseded.
   */
  update(current) {
    const prefixLength = commonPrefixLength(this.steps.map((s) => s.argumentsText ?? ""));
    for (const s of this.steps) {
      s.distinctArguments = prefixLength
        ? `…, ${s.argumentsText.slice(prefixLength)}`
        : s.argumentsText;
    }
    this.current = current;
    this.retried = current.filter((s) => s.retried).length;
    this.counts = countStates(current);
    this.state = STATES.find((state) => this.counts?.[state]) ?? "completed";
    this.from = Math.min(...current.filter((s) => s.from).map((s) => s.from));
    if (!Number.isFinite(this.from)) this.from = 0;
    this.to = current.some((s) => !s.to) ? 0 : current.reduce((to, s) => Math.max(to, s.to), 0);
    const attempts = this.steps
      .flatMap((s) => s.attempts.filter((a) => a.assignedAt))
      .sort((a, b) => a.assignedAt - b.assignedAt);
    const ends = [];
    this.bars = attempts.map((a) => {
      let lane = ends.findIndex((end) => end <= a.assignedAt);
      if (lane < 0) lane = ends.length;
      ends[lane] = a.completedAt ?? Infinity;
      return { lane, attempt: a };
    });
    this.lanes = ends.length;
  }
}
