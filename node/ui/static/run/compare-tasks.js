// What two runs have done, task by task.

const median = (numbers) => numbers.toSorted((a, b) => a - b)[numbers.length >> 1];

/** The steps of a run by task: { steps, failed, median, total }, in the order in which they began. Times are those of the latest attempts, in ms. */
function tasks(model) {
  const found = new Map();
  for (const step of model.steps.values()) {
    const key = `${step.module}/${step.name}`;
    if (!found.has(key)) found.set(key, { steps: 0, failed: 0, times: [] });
    const task = found.get(key);
    task.steps++;
    if (step.state === "failed" || step.state === "abandoned") task.failed++;
    if (step.last.assignedAt && step.last.completedAt) {
      task.times.push(step.last.completedAt - step.last.assignedAt);
    }
  }
  return found;
}

const SLOWER = 1.5;
const NOTICEABLE = 1000; // ms

/** Rows for all tasks of two runs, { key, name, sides: [a, b], factor }: factor is how much longer the second took, if that is worth a word. */
export function compared(a, b) {
  const [one, other] = [tasks(a), tasks(b)];
  return [...new Set([...one.keys(), ...other.keys()])].map((key) => {
    const sides = [one.get(key), other.get(key)].map(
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
      Math.abs(after - before) > NOTICEABLE &&
      (after / before > SLOWER || before / after > SLOWER)
        ? after / before
        : null;
    return { key, name: key.split("/").pop(), sides, factor };
  });
}
