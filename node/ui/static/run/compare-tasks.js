// Compares two runs task by task.

import { countCalls, countStates } from "./calls.js";

const median = (numbers) => numbers.toSorted((a, b) => a - b)[numbers.length >> 1];

/**
 * Groups a run's current steps by task, in start order: { calls, failed, median }. median is the
 * duration of a successful call in ms, or null. Failed calls are excluded, because an early crash
 * would lower the median.
 */
function groupByTask(model) {
  const stepsByTask = new Map();
  for (const step of model.current) {
    if (!stepsByTask.has(step.kind)) stepsByTask.set(step.kind, []);
    stepsByTask.get(step.kind).push(step);
  }
  const summarize = (steps) => {
    const { failed = 0, abandoned = 0 } = countStates(steps);
    const times = steps
      .filter((s) => s.state === "completed" && !s.failedItems && s.last.assignedAt)
      .map((s) => (s.last.completedAt - s.last.assignedAt) / (s.items ?? 1));
    return {
      calls: countCalls(steps),
      failed: failed + abandoned,
      median: times.length > 0 ? median(times) : null,
    };
  };
  return new Map([...stepsByTask].map(([key, steps]) => [key, summarize(steps)]));
}

const MIN_FACTOR = 1.5;
const MIN_DIFFERENCE = 1000; // ms

/**
 * Returns { key, name, sides: [a, b], factor, differs } for each task of two runs. factor is the
 * second run's duration relative to the first, or null if the difference is insignificant.
 */
export function compareTasks(a, b) {
  const [tasksA, tasksB] = [groupByTask(a), groupByTask(b)];
  return [...new Set([...tasksA.keys(), ...tasksB.keys()])].map((key) => {
    const sides = [tasksA.get(key), tasksB.get(key)];
    const [before, after] = sides.map((side) => side?.median);
    const factor =
      before &&
      after &&
      Math.abs(after - before) > MIN_DIFFERENCE &&
      (after / before > MIN_FACTOR || before / after > MIN_FACTOR)
        ? after / before
        : null;
    const [first, second] = sides;
    const differs =
      factor !== null || first?.calls !== second?.calls || first?.failed !== second?.failed;
    return { key, name: key.split("/").pop(), sides, factor, differs };
  });
}
