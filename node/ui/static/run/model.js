// A run as the page knows it: events change this one model, and a frame draws what is visible of it.

import { bad, causeOf } from "./causes.js";
import { Fold } from "./step-group.js";

const FOLDED = 4; // so many equal steps under one parent become one row
const SLOW = 3; // times as long as usual
const NOTICEABLE = 5000; // ms
const SMALL = 40; // a run with at most so many steps begins unfolded

/** One step; the fields hold what the timeline asks for all the time. */
class Step {
  children = [];
  groups = null; // of the children; null after a change
  constructor(number) {
    this.key = this.number = number;
  }

  take({
    module,
    target,
    arguments: given,
    parent,
    rerunAt,
    rerunBy,
    waitedMs,
    uses,
    items,
    item,
    attempts,
    streams,
  }) {
    const last = attempts.at(-1);
    Object.assign(this, {
      module,
      name: target,
      given,
      call: given ? `${target}(${given})` : target,
      parent: parent ?? 0,
      rerunAt,
      rerunBy,
      waitedMs,
      uses: uses ?? [],
      items,
      fromBatch: item,
      attempts,
      streams: streams ?? {},
      last,
      state: last.status,
    });
    this.kind ??= `${module}/${target}`; // made once, as thousands of steps are grouped by it at each change
    this.questions = this.over ? [] : attempts.flatMap((a) => a.questions ?? []);
    if (this.questions.length > 0) this.state = "waiting";
    this.from = attempts.find((a) => a.assignedAt)?.assignedAt ?? 0;
    this.to = last.completedAt ?? 0; // 0 while it goes on
    this.failedItems = last.failedItems ?? 0; // of a batch, which is completed all the same
    this.retried = attempts.some(
      (a) => a !== last && (a.status === "failed" || a.status === "abandoned"),
    );
  }

  get over() {
    return Boolean(this.last.completedAt);
  }

  /** Whether a node works on it now, and does not only wait for what it has called. */
  get moves() {
    return (
      this.state === "running" &&
      !this.last.silentSince &&
      !this.last.reason &&
      this.children.every((child) => child.over)
    );
  }
}

/** How many calls the steps make: a batch of task.map() makes several, which include those that got a step afterwards. */
export const callsOf = (steps) =>
  steps.reduce((sum, s) => sum + (s.items ?? (s.fromBatch ? 0 : 1)), 0) || steps.length;

/** The same as text, with the number of steps if it is another one. */
export function times(steps) {
  const text = `× ${callsOf(steps).toLocaleString("en")}`;
  return callsOf(steps) === steps.length || steps.length === 1
    ? text
    : `${text} in ${steps.length.toLocaleString("en")} steps`;
}

export class Model {
  facts = null; // of the run: when it was created, by whom, ...
  steps = new Map(); // by number
  usual = null; // how long its tasks usually take, by module/name
  complete = false; // whether the first steps have all arrived
  #choices = new Map(); // key of a row → whether a person has opened it
  #rows = null;
  #failures = false;
  #summary = null;

  /** Takes an event. */
  merge(event) {
    if (event.run) {
      // a new connection begins with everything again
      this.facts = event.run;
      this.complete = false;
    }
    for (const [number, short] of Object.entries(event.steps)) {
      let step = this.steps.get(Number(number));
      const known = Boolean(step);
      if (!known) this.steps.set(Number(number), (step = new Step(Number(number))));
      step.take(short);
      const replaced = this.steps.get(short.replaces);
      if (replaced) replaced.replacedBy = step.number;
      const parent = this.steps.get(step.parent);
      if (!parent) continue;
      if (!known) parent.children.push(step);
      parent.groups = null;
    }
    if (!event.more) this.complete = true;
    this.#rows = this.#summary = null;
  }

  get root() {
    return this.steps.get(1);
  }

  /** When the run was started, or last run again. */
  get from() {
    return this.root?.rerunAt ?? this.facts.createdAt;
  }

  /** How long a row has taken: a step as long as its attempts, without the time between them. What began before the run was run again, and ended after it, counts from then. */
  took(item, now) {
    if (item.attempts && item !== this.root) {
      return item.attempts.reduce(
        (sum, a) => sum + (a.assignedAt ? (a.completedAt ?? now) - a.assignedAt : 0),
        0,
      );
    }
    const to = item.to || now;
    const from = to > this.from ? Math.max(item.from, this.from) : item.from;
    return to - from - (item.waitedMs ? Math.max(0, item.waitedMs - (from - this.from)) : 0); // the time before it began is no part of it
  }

  /** How many times as long as usual a step takes that still goes on; 0 if that is not worth a word. */
  slowness(item, ms) {
    const usual =
      item.attempts && !item.to && this.usual?.[`${item.module}/${item.name}`]?.medianMs;
    return usual && ms > SLOW * usual && ms - usual > NOTICEABLE ? ms / usual : 0;
  }

  /** What is said of all steps together, worked out once after a change: counts by state, nodes, questions, the end, and whether something moves. */
  get summary() {
    if (this.#summary) return this.#summary;
    const found = {
      counts: {},
      retried: 0,
      nodes: new Set(),
      questions: [],
      answered: [],
      repaired: [],
      warnings: new Set(),
      open: false,
      moves: false,
      end: this.from + 1,
    };
    for (const s of this.steps.values()) {
      found.counts[s.state] = (found.counts[s.state] ?? 0) + 1;
      if (s.retried) found.retried++;
      for (const a of s.attempts) {
        if (a.node) found.nodes.add(a.node);
        if (a.answered) found.answered.push(...a.answered);
        for (const text of a.warnings ?? []) found.warnings.add(text);
        if (a.repair) found.repaired.push([s, a]);
      }
      found.moves ||= s.moves;
      if (s.questions.length > 0) found.questions.push(...s.questions);
      if (!s.to) found.open = true;
      if (s.to > found.end) found.end = s.to;
    }
    return (this.#summary = found);
  }

  /** When something has last begun or ended. */
  get movedAt() {
    return [...this.steps.values()].reduce(
      (at, { last }) =>
        Math.max(at, last.silentSince ?? last.assignedAt ?? 0, last.completedAt ?? 0),
      this.from,
    );
  }

  /** When the last thing known has happened; now while something goes on. */
  end(now) {
    return this.summary.open ? Math.max(now, this.summary.end) : this.summary.end;
  }

  #groups(step) {
    if (step.groups) return step.groups;
    const byName = new Map();
    for (const child of step.children) {
      if (!byName.has(child.kind)) byName.set(child.kind, []);
      byName.get(child.kind).push(child);
    }
    const before = new Map(step.folds?.map((f) => [f.key, f]));
    step.folds = [];
    step.groups = [...byName.values()].flatMap((steps) => {
      if (steps.length < FOLDED) return steps;
      const fresh = new Fold(step, steps[0]);
      const fold = before.get(fresh.key) ?? fresh; // the same object, so that a selection stays
      fold.steps = steps;
      fold.finish();
      step.folds.push(fold);
      return [fold];
    });
    return step.groups;
  }

  /** Whether only the steps are rows that have failed without a failure below them. */
  get failures() {
    return this.#failures;
  }
  set failures(only) {
    this.#failures = only;
    this.#rows = null;
  }

  #isOpen(item, depth) {
    return (
      this.#choices.get(item.key) ?? (depth === 0 || (!item.steps && this.steps.size <= SMALL))
    );
  }

  /** The visible rows: { item, depth, open }, where open is undefined if there is nothing to unfold. */
  rows() {
    if (this.#rows) return this.#rows;
    if (this.#failures) {
      return (this.#rows = [...this.steps.values()]
        .filter((s) => s.failedItems > 0 || (bad(s) && !s.children.some(bad)))
        .map((item) => ({ item, depth: 0 })));
    }
    const rows = [];
    const waiting = this.root ? [{ item: this.root, depth: 0 }] : [];
    while (waiting.length > 0) {
      // without recursion: calls may be nested deeply
      const row = waiting.pop();
      const below = row.item.steps ?? this.#groups(row.item);
      if (below.length > 0) row.open = this.#isOpen(row.item, row.depth);
      rows.push(row);
      if (row.open) {
        for (let i = below.length - 1; i >= 0; i--) {
          waiting.push({ item: below[i], depth: row.depth + 1 });
        }
      }
    }
    return (this.#rows = rows);
  }

  /** Opens or closes a row. */
  fold(row, open) {
    if (row.open === undefined || row.open === open) return;
    this.#choices.set(row.item.key, open);
    this.#rows = null;
  }

  /** Opens what is above a step, and gives the row in which it is seen. */
  reveal(step) {
    for (let above = this.steps.get(step.parent); above; above = this.steps.get(above.parent)) {
      this.#choices.set(above.key, true);
    }
    this.#rows = null;
    const row = () =>
      this.rows().find(({ item }) => item === step || item.steps?.includes(step))?.item;
    if (!row()) this.failures = false;
    return row();
  }

  /** Why the run has failed; null if it has not. */
  get cause() {
    this.summary.cause ??= { found: causeOf([...this.steps.values()], this.root) };
    return this.summary.cause.found;
  }
}
