// Compares two runs task by task.

const median = (numbers) => numbers.toSorted((a, b) => a - b)[numbers.length >> 1];

/**
 * Groups a run's steps by task, in start order: { steps, failed, times }. times are the durations
 * of the latest attempts, in ms.
 */
function groupByTask(model) {
  const byTask = new Map();
  for (const step of model.steps.values()) {
    const key = `${step.module}/${step.name}`;
    if (!byTask.has(key)) byTask.set(key, { steps: 0, failed: 0, times: [] });
    const task = byTask.get(key);
    task.steps++;
    if (step.state === "failed" || step.state === "abandoned") task.failed++;
    if (step.last.assignedAt && step.last.completedAt) {
      task.times.push(step.last.completedAt - step.last.assignedAt);
    }
  }
  return byTask;
}

const MIN_FACTOR = 1.5;
const MIN_DIFFERENCE = 1000; // ms

/**
 * Returns { key, name, sides: [a, b], factor } for each task of two runs. factor is the second
 * run's duration relative to the first, or null if the difference is insignificant.
 */
export function compareTasks(a, b) {
  const [tasksA, tasksB] = [groupByTask(a), groupByTask(b)];
  return [...new Set([...tasksA.keys(), ...tasksB.keys()])].map((key) => {
    const sides = [tasksA.get(key), tasksB.get(key)].map(
      (task) =>
        task && {
          ...task,
          median: task.times.length > 0 ? median(task.times) : null,
          total: task.times.reduce((sum, ms) => sum + ms, 0),
        },
    );
    const [before, after] = sides.map((side) => side?.median);
    const factor =
      before &&
      after &&
      Math.abs(after - before) > MIN_DIFFERENCE &&
      (after / before > MIN_FACTOR || before / after > MIN_FACTOR)
        ? after / before
        : null;
    return { key, name: key.split("/").pop(), sides, factor };
  });
}
