// Why a run has failed: the failures that no failure below them explains, grouped by where they were raised.

/** What makes two failures the same: messages often name a file or a number, the line of code does not. */
function kind(attempt) {
  const { error, reason } = attempt;
  return error
    ? `${error.type} ${error.frame?.file}:${error.frame?.line}`
    : (reason ?? attempt.status);
}

/** Whether a step has no result though it is over. */
export function bad(step) {
  return step.state === "failed" || step.state === "abandoned";
}

/** Whether a step has failed, and no rerun has made its call again. */
export function stands(step) {
  return bad(step) && !step.replacedBy;
}

/**
 * The cause: { step, like, same, all }: a step that has failed, those that have failed like it with itself, how many these are, and how many there are of it. It is the one
 * that the workflow itself has failed with, or else the most frequent one; null if the workflow has not failed.
 */
export function causeOf(steps, root) {
  if (root?.state === "cancelled") return { step: root, same: 1, all: 1 };
  if (!root?.over || !bad(root)) return null;
  const groups = new Map();
  for (const step of steps) {
    if (!stands(step) || step.children.some(stands)) continue;
    const key = `${step.module}/${step.name} ${kind(step.last)}`;
    if (!groups.has(key)) groups.set(key, []);
    groups.get(key).push(step);
  }
  const all = [...groups.values()].sort((a, b) => b.length - a.length);
  const group = all.find(([step]) => kind(step.last) === kind(root.last)) ??
    (root.last.error ? null : all[0]) ?? [root];
  const { module, name } = group[0];
  const equal = steps.filter(
    (s) => s.module === module && s.name === name && !s.replacedBy && !s.fromBatch,
  );
  return {
    step: group[0],
    like: group,
    same: group.length,
    all: equal.reduce((n, s) => n + (s.items ?? 1), 0),
  };
}
