// Finds the root cause of a failed run: failed steps without failed children, grouped by where the
// error was raised.

import { countCalls } from "./calls.js";

/**
 * Identifies a failure by its source line, because messages often include a file name or a number.
 */
function signature(attempt) {
  const { error, reason } = attempt;
  return error
    ? `${error.type} ${error.frame?.file}:${error.frame?.line}`
    : (reason ?? attempt.status);
}

/** Returns whether a step failed or was abandoned. */
export function isFailed(step) {
  return step.state === "failed" || step.state === "abandoned";
}

/** Returns whether a step has ended at an unknown outcome, which may be that of another call. */
export const isUnknown = (step) => step.last.error?.type.endsWith(".EffectUnknown") ?? false;

/**
 * Returns { step, similar, similarCount, total }: a failed step, the steps with the same failure
 * (including itself), the number of their calls, and the number of calls to its task. Prefers the
 * failure that the workflow itself raised, then the most frequent one. Returns null if the workflow
 * has not failed. steps are the run's current steps.
 */
export function findRootCause(steps, root) {
  if (root?.state === "cancelled") return { step: root, similarCount: 1, total: 1 };
  if (!root?.finished || !isFailed(root)) return null;
  const failed = new Set(steps.filter(isFailed));
  const groups = new Map();
  for (const step of failed) {
    if (step.callees.some((callee) => failed.has(callee))) continue;
    const key = `${step.module}/${step.name} ${signature(step.last)}`;
    if (!groups.has(key)) groups.set(key, []);
    groups.get(key).push(step);
  }
  // The error of a workflow that was stopped by a call is not that of the call.
  const isStopped = /^coflux\..*\.(EffectUnknown|Execution\w+)$/.test(root.last.error?.type ?? "");
  const sorted = [...groups.values()].sort((a, b) => b.length - a.length);
  const group = sorted.find(([step]) => signature(step.last) === signature(root.last)) ??
    (root.last.error && !isStopped ? null : sorted[0]) ?? [root];
  const { module, name } = group[0];
  return {
    step: group[0],
    similar: group,
    similarCount: countCalls(group),
    total: countCalls(steps.filter((s) => s.module === module && s.name === name)),
  };
}

/**
 * Returns the failed step that a run's unhandledError describes, or undefined. A step abbreviates
 * long arguments differently, so this falls back to the error message, and then to the task's name.
 */
export function findUnhandled(steps, { unhandledError: text = "" }) {
  if (!text) return undefined;
  const failed = [...steps].filter(
    (s) => (isFailed(s) || s.failedItems > 0) && text.includes(` in ${s.name}(`),
  );
  return (
    failed.findLast((s) => text.endsWith(` in ${s.call}`)) ??
    failed.findLast((s) => s.last.error && text.includes(s.last.error.message)) ??
    failed.at(-1)
  );
}
