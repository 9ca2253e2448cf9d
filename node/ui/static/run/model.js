// The client-side model of a run. Events update it, and each frame draws the visible part.

import { runName } from "../format.js";
import { findRootCause, isFailed } from "./causes.js";
import { findIdleGaps, findWaits, withLongWaits, withoutGaps } from "./idle-gaps.js";
import { MIN_GROUP_SIZE, StepGroup, groupKey } from "./step-group.js";

const SLOW_FACTOR = 3; // relative to the typical duration
const MIN_SLOWDOWN = 5000; // ms
const MAX_EXPANDED_STEPS = 40; // runs up to this size start expanded
const CONTINUED = ["suspended", "recurred"]; // attempt statuses after which the next attempt resumes instead of restarting

/** A step, with the fields that the timeline reads on every frame precomputed. */
class Step {
  children = [];
  groups = null; // grouped children; null after a change
  kind;
  /** @type {Step} */
  replaces;
  constructor(number) {
    this.key = this.number = number;
  }

  /** @param {API["ShortStep"]} summary */
  update({
    module,
    target,
    arguments: argumentsText,
    parent,
    parentAttempt,
    memoized,
    runStatus,
    rerunAt,
    rerunBy,
    waitedMs,
    uses,
    items,
    item,
    attempts,
    streams,
    waitsFor,
    sent,
    client,
  }) {
    const last = attempts[attempts.length - 1];
    this.module = module;
    this.name = target;
    this.argumentsText = argumentsText;
    this.call = argumentsText ? `${target}(${argumentsText})` : target;
    this.parent = parent ?? 0;
    this.parentAttempt = parentAttempt ?? 1;
    this.memoized = memoized;
    this.rerunAt = rerunAt;
    this.rerunBy = rerunBy;
    this.waitedMs = waitedMs;
    this.uses = uses ?? [];
    this.items = items;
    this.fromBatch = item;
    this.attempts = attempts;
    this.streams = streams ?? {};
    this.waitsFor = waitsFor ?? [];
    this.sent = sent;
    this.client = client;
    this.last = last;
    this.state = last.status;
    // Computed once, because thousands of steps are grouped by this key on every change.
    this.kind ??= `${module}/${target}`;
    this.questions = this.finished ? [] : attempts.flatMap((a) => a.questions ?? []);
    if (this.questions.length > 0) this.state = "waiting";
    if (runStatus) this.state = runStatus;
    this.from = attempts.find((a) => a.assignedAt)?.assignedAt ?? 0;
    this.to = last.completedAt ?? 0; // 0 while running
    // A batch with failed items still counts as completed.
    this.failedItems = last.failedItems ?? 0;
    // The attempt that last started the step's work from the beginning.
    this.restartedIn =
      attempts.findLast((a, i) => a.assignedAt && !CONTINUED.includes(attempts[i - 1]?.status))
        ?.number ?? 1;
    this.resultProvided = Boolean(last.repair?.handedIn);
    const failedBefore = attempts.some(
      (a) => a !== last && (a.status === "failed" || a.status === "abandoned"),
    );
    this.retried = !this.resultProvided && (failedBefore || Boolean(item?.retried));
  }

  /** The steps that this step called, including the callees of the failed steps that it replaces. */
  get callees() {
    return this.replaces ? [...this.replaces.callees, ...this.children] : this.children;
  }

  get finished() {
    return Boolean(this.last?.completedAt);
  }

  /** Whether a node is executing the step, as opposed to waiting for its children. */
  get active() {
    return (
      this.state === "running" &&
      !this.last?.silentSince &&
      !this.last?.reason &&
      this.children.every((child) => child.finished)
    );
  }
}

export class Model {
  /** @type {API["RunInfo"]} */
  metadata; // the run's creation time, creator and so on; the first event sets it
  steps = new Map(); // by number
  /** @type {Record<string, { medianMs?: number }> | null} */
  typical = null; // typical task durations, by module/name
  complete = false; // whether the initial snapshot has fully arrived
  #expanded = new Map(); // row key → whether the user expanded it
  /** @type {any[] | null} */
  #rows = null;
  #onlyFailures = false;
  /** @type {Record<string, any> | null} */
  #summary = null;

  /**
   * Applies an event.
   * @param {API["Steps"]} event
   */
  merge(event) {
    // A new connection starts with a full snapshot.
    if (event.run) {
      this.metadata = event.run;
      this.complete = false;
    }
    for (const [number, summary] of Object.entries(event.steps)) {
      let step = this.steps.get(Number(number));
      const known = Boolean(step);
      if (!known) this.steps.set(Number(number), (step = new Step(Number(number))));
      step.update(summary);
      step.valuesExpiredAt = this.metadata?.valuesExpiredAt;
      step.groups = null; // a restart changes which of its calls are current
      const replaced = this.steps.get(summary.replaces);
      if (replaced) replaced.replacedBy = step.number;
      step.replaces = replaced;
      // A repeated call takes the place of the original in the order of calls.
      step.position = replaced?.position ?? step.fromBatch?.batch ?? step.number;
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

  /** The run's name, as in the list of runs. */
  get name() {
    const { module, name: target } = this.root;
    return runName({ module, target, schedule: this.metadata.schedule });
  }

  /** When the run was started or last rerun. */
  get from() {
    return this.root?.rerunAt ?? this.metadata.createdAt;
  }

  /**
   * Returns a row's duration. For a step, this is the sum of its attempts, without the gaps between
   * them. A row that spans a rerun counts from the rerun.
   */
  elapsed(item, now) {
    if (item.attempts && item !== this.root) {
      return item.attempts.reduce(
        (sum, a) => sum + (a.assignedAt ? (a.completedAt ?? now) - a.assignedAt : 0),
        0,
      );
    }
    const to = item.to || now;
    const from = to > this.from ? Math.max(item.from, this.from) : item.from;
    const { gaps } = this;
    const span = withoutGaps(gaps, to) - withoutGaps(gaps, from);
    // Exclude time spent waiting before the row started.
    return span - (item.waitedMs ? Math.max(0, item.waitedMs - (from - this.from)) : 0);
  }

  /**
   * Returns a running step's duration relative to its typical one, or 0 if it is not significantly
   * slower.
   */
  slowdownFactor(item, ms) {
    const typical =
      item.attempts && !item.to && this.typical?.[`${item.module}/${item.name}`]?.medianMs;
    return typical && ms > SLOW_FACTOR * typical && ms - typical > MIN_SLOWDOWN ? ms / typical : 0;
  }

  /**
   * Aggregates over all steps, computed once per change: counts by state, nodes, questions, the end
   * time, and whether any step is active.
   */
  get summary() {
    if (this.#summary) return this.#summary;
    /** @type {Record<string, any>} */
    const summary = {
      counts: {},
      nodes: new Set(),
      questions: [],
      eventKeys: [],
      blocked: [], // the queued steps that have a reason
      answered: [],
      repaired: [],
      warnings: new Set(),
      open: false,
      active: false,
      end: this.from + 1,
    };
    for (const s of this.steps.values()) {
      summary.counts[s.state] = (summary.counts[s.state] ?? 0) + 1;
      for (const a of s.attempts) {
        if (a.node) summary.nodes.add(a.node);
        if (a.answered) summary.answered.push(...a.answered);
        for (const text of a.warnings ?? []) summary.warnings.add(text);
        if (a.repair) summary.repaired.push([s, a]);
      }
      summary.active ||= s.active;
      if (s.questions.length > 0) summary.questions.push(...s.questions);
      summary.eventKeys.push(...s.waitsFor);
      if (s.state === "queued" && s.last.reason) summary.blocked.push(s);
      if (!s.to) summary.open = true;
      if (s.to > summary.end) summary.end = s.to;
    }
    return (this.#summary = summary);
  }

  /**
   * The steps that make up the run's current outcome. This omits failed steps that a rerun has
   * repeated, and the calls of an attempt whose step has since restarted without reusing them.
   */
  get current() {
    if (this.summary.current) return this.summary.current;
    const retained = new Set(); // includes repeated steps, whose memoized calls are reused
    for (const step of this.steps.values()) {
      const parent = this.steps.get(step.parent);
      const restarted = parent?.replacedBy || step.parentAttempt < parent?.restartedIn;
      if (!parent || (retained.has(parent) && (step.memoized || !restarted))) retained.add(step);
    }
    return (this.summary.current = new Set([...retained].filter((step) => !step.replacedBy)));
  }

  /** Returns the current steps among the given ones, or all of them if none is current. */
  withoutSuperseded(steps) {
    const current = steps.filter((step) => this.current.has(step));
    return current.length > 0 ? current : steps;
  }

  /** The current steps in which failures originate, as opposed to callers that propagated them. */
  get failures() {
    const { current } = this;
    const hasFailure = (s) => current.has(s) && (isFailed(s) || s.failedItems > 0);
    return (this.summary.failures ??= [...current].filter((s) =>
      s.failedItems > 0
        ? s.failedItems > this.#itemSteps(s).size
        : hasFailure(s) && !s.callees.some(hasFailure),
    ));
  }

  /** Returns the latest step of each item of a batch that has one, by index. */
  #itemSteps(batch) {
    if (!this.summary.itemSteps) {
      const batches = Map.groupBy(this.steps.values(), (step) => step.fromBatch?.batch);
      batches.delete(undefined);
      const byIndex = (steps) => new Map(steps.map((step) => [step.fromBatch.index, step]));
      this.summary.itemSteps = new Map([...batches].map(([n, steps]) => [n, byIndex(steps)]));
    }
    return this.summary.itemSteps.get(batch.number) ?? new Map();
  }

  /** Returns the number of items that have failed in a batch, and have not succeeded since. */
  stillFailedItems(batch) {
    if (!batch.failedItems) return 0;
    const recovered = [...this.#itemSteps(batch).values()].filter((s) => s.state === "completed");
    return Math.max(0, batch.failedItems - recovered.length);
  }

  /** The number of calls in failures. */
  get failedCalls() {
    const unlisted = (s) =>
      s.failedItems > 0 ? s.failedItems - this.#itemSteps(s).size : (s.items ?? 1);
    return this.failures.reduce((sum, step) => sum + unlisted(step), 0);
  }

  /**
   * The number of successful steps that a retry of the workflow may repeat. This includes
   * superseded steps, because the latest attempt may have failed before it reached their calls.
   */
  get repeatableSteps() {
    if (this.metadata.resumes) return 0;
    return [...this.steps.values()].filter(
      (step) => step.parent && step.attempts.some((a) => a.status === "completed"),
    ).length;
  }

  /** The idle periods between the end of the workflow and later reruns of its steps. */
  get gaps() {
    return (this.summary.gaps ??= findIdleGaps(this.steps.values(), this.from, this.root.to));
  }

  /** Returns the periods that the timeline skips, if it ends at the given time. */
  skippedPeriods(end) {
    const { summary } = this;
    summary.waits ??= findWaits(this.steps.values(), this.from, [
      ...summary.answered.map((question) => question.endedAt),
      ...(summary.questions.length > 0 ? [Infinity] : []),
    ]);
    return withLongWaits(this.gaps, summary.waits, this.from, end);
  }

  /** When a step last started or ended. */
  get lastActivityAt() {
    return [...this.steps.values()].reduce(
      (at, { last }) =>
        Math.max(at, last.silentSince ?? last.assignedAt ?? 0, last.completedAt ?? 0),
      this.from,
    );
  }

  /** Returns the time of the last known event, or now if the run is in progress. */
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
    const previous = new Map(step.stepGroups?.map((group) => [group.key, group]));
    step.stepGroups = [];
    step.groups = [...byName.values()].flatMap((steps) => {
      if (steps.length < MIN_GROUP_SIZE) return steps;
      const fresh = new StepGroup(steps[0]);
      // Reuse the object to preserve the selection.
      const group = previous.get(fresh.key) ?? fresh;
      group.steps = steps;
      group.update(this.withoutSuperseded(steps));
      step.stepGroups.push(group);
      return [group];
    });
    return step.groups;
  }

  /** Whether the rows are limited to failures. */
  get onlyFailures() {
    return this.#onlyFailures;
  }
  set onlyFailures(only) {
    this.#onlyFailures = only;
    this.#rows = null;
  }

  #isOpen(item, depth) {
    return (
      this.#expanded.get(item.key) ??
      (depth === 0 || (!item.steps && this.steps.size <= MAX_EXPANDED_STEPS))
    );
  }

  /**
   * Returns the visible rows as { item, depth, open }. open is undefined for a row without
   * children.
   */
  rows() {
    if (this.#rows) return this.#rows;
    if (this.#onlyFailures) {
      return (this.#rows = this.failures.map((item) => ({ item, depth: 0 })));
    }
    const rows = [];
    /** @type {any[]} */
    const stack = this.root ? [{ item: this.root, depth: 0 }] : [];
    // Iterative, because calls can be deeply nested.
    while (stack.length > 0) {
      const row = stack.pop();
      const children = row.item.steps ?? this.#groups(row.item);
      if (children.length > 0) row.open = this.#isOpen(row.item, row.depth);
      rows.push(row);
      if (row.open) {
        for (let i = children.length - 1; i >= 0; i--) {
          stack.push({ item: children[i], depth: row.depth + 1 });
        }
      }
    }
    return (this.#rows = rows);
  }

  /** Expands or collapses a row. */
  setOpen(row, open) {
    if (row.open === undefined || row.open === open) return;
    this.#expanded.set(row.item.key, open);
    this.#rows = null;
  }

  /** Expands a step's ancestors, and returns the item of the row that shows it. */
  reveal(step) {
    for (
      let ancestor = this.steps.get(step.parent);
      ancestor;
      ancestor = this.steps.get(ancestor.parent)
    ) {
      this.#expanded.set(ancestor.key, true);
      this.#expanded.set(groupKey(ancestor), true);
    }
    this.#rows = null;
    const row = () =>
      this.rows().find(({ item }) => item === step || item.steps?.includes(step))?.item;
    if (!row()) this.onlyFailures = false;
    return row();
  }

  /** The root cause of the run's failure, or null if it has not failed. */
  get cause() {
    this.summary.cause ??= { value: findRootCause([...this.current], this.root) };
    return this.summary.cause.value;
  }
}
