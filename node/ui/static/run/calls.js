// Counts calls. A step is one call, unless it is a batch of task.map(), which makes one call for
// each item. An item that fails in a batch may also get separate steps, but is still counted once.

import { count } from "../format.js";

/** States, from the most to the least noteworthy. */
export const STATES = [
  "waiting",
  "failed",
  "abandoned",
  "running",
  "queued",
  "cancelled",
  "completed",
];

/** Returns the number of calls in each state. The steps must be sorted by step number. */
export function countStates(steps) {
  const counts = {};
  const add = (state, n) => {
    if (n > 0) counts[state] = (counts[state] ?? 0) + n;
  };
  const items = new Map(); // batch number → item index → the item's latest step
  for (const step of steps) {
    if (!step.fromBatch) continue;
    const { batch, index } = step.fromBatch;
    if (!items.has(batch)) items.set(batch, new Map());
    items.get(batch).set(index, step);
  }
  for (const step of steps) {
    if (step.fromBatch) continue;
    const separate = items.get(step.number)?.size ?? 0;
    add("failed", step.failedItems - separate);
    add(step.state, (step.items ?? 1) - Math.max(step.failedItems, separate));
  }
  for (const batch of items.values()) for (const step of batch.values()) add(step.state, 1);
  return counts;
}

/** Returns the number of calls that the steps represent. */
export const countCalls = (steps) => Object.values(countStates(steps)).reduce((a, b) => a + b, 0);

/**
 * Formats the number of failed calls of each task that has failed in a batch, or returns "". The
 * first items of a map run as separate steps, and are also counted.
 */
export function batchFailuresText(steps) {
  const batched = steps.filter((step) => step.items || step.fromBatch);
  return [...new Map(batched.map((step) => [step.kind, step.name]))]
    .filter(([kind]) => countStates(batched.filter((step) => step.kind === kind)).failed)
    .map(([kind, name]) => {
      const { failed, abandoned = 0 } = countStates(steps.filter((step) => step.kind === kind));
      return count(failed + abandoned, `${name} call`);
    })
    .join(" and ");
}

/** Formats the number of calls, with the number of steps if it differs. */
export function callCountText(steps) {
  const calls = countCalls(steps);
  const text = `× ${calls.toLocaleString("en")}`;
  return calls === steps.length || steps.length === 1
    ? text
    : `${text} in ${steps.length.toLocaleString("en")} steps`;
}

/** Formats counts by state, such as "2 failed · 1,000 queued". */
export const stateCountsText = (counts, states = STATES) =>
  states
    .filter((state) => counts[state])
    .map((state) => `${counts[state].toLocaleString("en")} ${state}`)
    .join(" · ");
