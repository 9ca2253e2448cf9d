/** How long the arguments are with which all calls begin, as text. A row shows those that follow, in which it differs from the others. */
function common(calls) {
  let same = calls[0];
  for (const call of calls) {
    while (!call.startsWith(same)) same = same.slice(0, -1);
  }
  const end = same.lastIndexOf(", ");
  return end < 0 ? 0 : end + 2;
}

/** Equal steps under one parent, as one row. */
export class Fold {
  constructor(parent, { module, name }) {
    this.key = `${parent.key}/${module}/${name}`;
    this.name = name;
    this.steps = [];
  }

  /** Counts, and gives each attempt a lane, so that what ran at the same time is not drawn over each other. */
  finish() {
    const counts = {};
    let retried = 0;
    for (const s of this.steps) {
      counts[s.state] = (counts[s.state] ?? 0) + 1;
      if (s.retried) retried++;
    }
    const same = common(this.steps.map((s) => s.given ?? ""));
    for (const s of this.steps) s.differs = same ? `…, ${s.given.slice(same)}` : s.given;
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
