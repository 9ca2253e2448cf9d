// Combines the node's groups of open failures and of retrying runs, and derives advice from them.

import { stripColors } from "../log/ansi.js";

/**
 * A group with both kinds of runs. Its own fields are those of the kind that has failed last.
 * @typedef {API["FailureGroup"] & { open: number, retrying: number }} MergedGroup
 */

/**
 * Returns one entry per group ID, the newest group first, and occasional retries last. The node's orders
 * depend on the latest failure and on the counts, which would move the buttons while runs are failing.
 * @param {API["FailureGroup"][]} open
 * @param {API["FailureGroup"][]} retrying
 * @returns {MergedGroup[]}
 */
export function mergeGroups(open = [], retrying = []) {
  const byID = new Map(
    open.map((group) => [group.id, { ...group, open: group.count, retrying: 0 }]),
  );
  for (const group of retrying) {
    const failed = byID.get(group.id);
    byID.set(group.id, {
      ...(failed?.open && failed.lastAt > group.lastAt ? failed : group),
      firstAt: Math.min(group.firstAt, failed?.firstAt || Infinity),
      open: failed?.open ?? 0,
      retrying: group.count,
      retries: group.retries,
    });
  }
  const rank = (group) => Number(!group.open && !group.retries?.keepsFailing);
  return [...byID.values()].sort(
    (a, b) => rank(a) - rank(b) || b.firstAt - a.firstAt || a.id.localeCompare(b.id),
  );
}

/**
 * Returns a title that is the same for all runs of a group.
 * @param {API["FailureGroup"]} group
 */
export const groupTitle = ({ errorType, task, target, stoppedByRollback }) =>
  `${stoppedByRollback ? "Rolled-back results" : errorType} in ${task || target}`;

/**
 * Returns the error of a group's latest failure.
 * @param {API["FailureGroup"]} group
 */
export function groupError({ run, errorType }) {
  if (run.status === "cancelled") return "Failed, and its retry was cancelled";
  return stripColors(run.error ?? run.retry?.error ?? errorType);
}

/**
 * Returns at most one rollback per deployment, as { name, version, groups, runs, isCurrent,
 * hasReturned }: the one that helps the most runs. isCurrent reports that the current version fails
 * too, and hasReturned that the errors are older, but an earlier rollback had ended them.
 * @param {MergedGroup[]} groups
 */
export function rollbackAdvice(groups) {
  const byVersion = new Map();
  for (const group of groups) {
    const { rollbackTo: version, firstVersion, errorType } = group;
    // A strict run also stops at a correct fix.
    if (!version || errorType === "cancelled" || errorType === "NondeterminismError") continue;
    if (!firstVersion) continue;
    const name = firstVersion.deployment;
    const key = `${name}@${version}`;
    const advice = byVersion.get(key) ?? {
      name,
      version,
      groups: 0,
      runs: 0,
      isCurrent: false,
    };
    advice.groups++;
    advice.hasReturned = (advice.hasReturned ?? true) && firstVersion.version <= version;
    advice.runs += group.open + group.retrying;
    advice.isCurrent ||= Boolean(group.inCurrentVersion);
    byVersion.set(key, advice);
  }
  const ranked = [...byVersion.values()].sort(
    (a, b) => b.isCurrent - a.isCurrent || b.runs - a.runs,
  );
  return ranked.filter((advice) => advice === ranked.find(({ name }) => name === advice.name));
}

/**
 * Reports whether a rollback is the next step. After one that has ended a larger outage, the next
 * step is to recover its runs, even if an older error remains.
 * @param {MergedGroup[]} groups
 * @param {API["Deployment"]} deployment
 */
export function isUrgent(advice, groups, deployment) {
  const ended = groups.filter(
    (g) => g.firstVersion?.deployment === advice.name && !g.inCurrentVersion,
  );
  const endedRuns = ended.reduce((sum, g) => sum + g.open + g.retrying, 0);
  return advice.isCurrent && !(deployment.versions[0].from && endedRuns > advice.runs);
}

/**
 * Returns { name, version, calls } for each deployment whose current version may have fixed an error,
 * while its retries still use older code. After a rollback, the deployment reports that itself.
 * @param {MergedGroup[]} groups
 * @param {Record<string, API["Deployment"]>} deployments
 */
export function moveAdvice(groups, deployments) {
  const byName = new Map();
  for (const { retries, inCurrentVersion } of groups) {
    if (!retries?.moveVersion) continue;
    const name = retries.moveVersion.deployment;
    const deployment = deployments[name];
    if (!deployment || deployment.started || inCurrentVersion) continue;
    const calls = (byName.get(name)?.calls ?? 0) + retries.outdated;
    byName.set(name, { name, version: deployment.version, calls });
  }
  return [...byName.values()];
}
