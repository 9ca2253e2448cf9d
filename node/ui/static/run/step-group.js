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

/** Sibling steps of the same task, displayed as one row. */
export class StepGroup {
  constructor(parent, { module, name }) {
    this.key = `${parent.key}/${module}/${name}`;
    this.name = name;
    this.steps = [];
  }

  /**
   * Updates the counts, and assigns each attempt a lane so that concurrent attempts do not overlap.
   */
  update() {
    const counts = {};
    let retried = 0;
    for (const s of this.steps) {
      counts[s.state] = (counts[s.state] ?? 0) + 1;
      if (s.retried) retried++;
    }
    const prefixLength = commonPrefixLength(this.steps.map((s) => s.argumentsText ?? ""));
    for (const s of this.steps) {
      s.distinctArguments = prefixLength
        ? `…, ${s.argumentsText.slice(prefixLength)}`
        : s.argumentsText;
    }
    this.counts = counts;
    this.retried = retried;
    this.failedItems = this.steps.reduce((n, s) => n + s.failedItems, 0);
    this.state =
      ["waiting", "failed", "abandoned", "running", "queued", "cancelled"].find(
        (state) => counts[state],
      ) ?? "completed";
    this.from = Math.min(...this.steps.filter((s) => s.from).map((s) => s.from));
    if (!Number.isFinite(this.from)) this.from = 0;
    this.to = this.steps.some((s) => !s.to)
      ? 0
      : this.steps.reduce((to, s) => Math.max(to, s.to), 0);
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
