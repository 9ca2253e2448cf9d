// Decides what needs attention in a workspace, and summarizes it in one line.

import { groupError } from "../failures/groups.js";
import { count, dueTime, duration, runName, untilText, userName } from "../format.js";
import { stripColors } from "../log/ansi.js";
import { leftBehind, versionsText } from "../pages/started-text.js";
import { unhandledText } from "../run/unhandled-text.js";

/**
 * @typedef {object} Documents
 * @property {API["Overview"]} [overview]
 * @property {API["Failures"]} [failures]
 * @property {API["Report"]} [health]
 * @property {Record<string, API["Schedule"]>} [schedules]
 * @property {Record<string, API["Trigger"]>} [triggers]
 * @property {API["Webhook"][]} [webhooks]
 * @property {API["Alert"][]} [alerts]
 * @property {Record<string, API["Deployment"]>} [deployments]
 */

const MAX_QUEUE_TIME = 10 * 60_000;
const REFUSAL_WINDOW = 24 * 3_600_000; // a stray request must not be reported forever

// The skip reasons that mean a run should have started. Others are holidays and pauses.
const LATE_REASONS = {
  missed: "the mesh was down",
  "the previous run had not finished": "the previous run had not finished",
  "the next due time arrived before it could start": "it could not start before the next one",
};

// The page that each health check links to. The default is the nodes page.
const CHECK_PAGES = {
  backups: { url: "docs/operating#backup-and-restore" },
  tokens: { url: "docs/security#tokens-and-logins" },
};
const QUOTA_VIEWS = { events: "events", states: "state", deployments: "deployments" };

/** @param {API["RunSummary"]} run */
const groupName = ({ schedule, module, target }) =>
  schedule && schedule !== `${module}/${target}` ? schedule : target;
const runLink = (id) => ({ view: "run", parts: [id] });
const scheduleLink = (name) => ({ view: "schedules", query: { name } });

/**
 * Returns the query that lists the failed runs of a trigger's or a webhook's group.
 * @param {API["RunGroup"]} group
 */
export function failedEventsQuery({ run, webhook }) {
  const source = webhook ? `by:"webhook ${webhook}"` : "label:trigger";
  return `failure:open workflow:${run.module}/${run.target} ${source}`;
}

/** @param {API["RunGroup"]} group */
function failedRuns(group) {
  const { run, count: failures, since, trigger, webhook } = group;
  const isList = (trigger || webhook) && failures > 1;
  const error = stripColors(run.error ?? run.status ?? "") + (run.call ? ` in ${run.call}` : "");
  return {
    name: groupName(run),
    note: failures > 1 ? `${count(failures, "run")} failed` : (run.labels?.file ?? run.arguments),
    text: run.status === "cancelled" ? "Failed, and its retry was cancelled" : error,
    since,
    link: isList ? { view: "runs", query: { q: failedEventsQuery(group) } } : runLink(run.runId),
  };
}

/**
 * Returns the items for a group of the overview. Jobs get one item per error, if no schedule,
 * trigger or webhook shares those errors.
 * @param {API["RunGroup"]} group
 * @param {Documents} docs
 */
function failedItems(group, { overview, failures }) {
  const { module, target, schedule } = group.run;
  if (schedule || group.trigger || group.webhook || !(group.count > 1)) return [failedRuns(group)];
  const isSame = ({ run }) => run.module === module && run.target === target;
  const errors = failures?.groups.filter(isSame) ?? [];
  const canSplit =
    errors.length > 0 &&
    failures?.groups.length === failures?.groupCount &&
    overview?.failing.filter(isSame).length === 1;
  const groups = canSplit
    ? errors.map((e) => ({ ...e, since: e.firstAt })).sort((a, b) => b.since - a.since)
    : [group];
  const link = { view: "failures", query: { workflow: `${module}/${target}` } };
  return groups.map((g) => ({ ...failedRuns(g), link }));
}

/** @param {API["FailureGroup"]} group */
function retryingItem(group) {
  return {
    runs: group.count,
    name: group.target,
    note: `${count(group.count, "run")} retrying`,
    text: groupError(group) + (group.task ? ` in ${group.task}` : ""),
    since: group.firstAt,
    link: { view: "failures", parts: [group.id] },
  };
}

/**
 * Returns an item for each deployment with runs that a rollback has left on withdrawn code.
 * @param {Documents} docs
 */
function withdrawnItems({ deployments }) {
  return Object.entries(deployments ?? {})
    .filter(([, { started }]) => leftBehind(started) > 0)
    .map(([name, { started, versions }]) => ({
      runs: leftBehind(started),
      name,
      note: "deployment",
      text: `The rollback has left ${count(leftBehind(started), "started run")} on ${versionsText(started?.versions)}`,
      since: versions[0].createdAt,
      link: { view: "deployments" },
    }));
}

/**
 * Returns why a schedule is not starting its runs, or undefined if it is.
 * @param {API["Schedule"]} s
 */
function lateSchedule(name, s, hasCaughtUp) {
  const item = { name, note: "schedule", link: scheduleLink(name) };
  if (s.paused) {
    return s.reason ? { ...item, text: `Paused: ${s.reason}`, since: s.pausedAt } : undefined;
  }
  if (s.blocked) return { ...item, text: `Cannot start: ${s.blocked}` };
  if (s.stranded) return { ...item, text: s.stranded.reason, link: runLink(s.stranded.runId) };
  const last = s.past.at(-1);
  if (hasCaughtUp || !last?.skipped || !Object.hasOwn(LATE_REASONS, last.skipped)) return undefined;
  const text = `Skipped the run due ${dueTime(last.at, s.timezone)}: ${LATE_REASONS[last.skipped]}`;
  return { ...item, text, since: last.at };
}

/**
 * @param {string} check
 * @param {Partial<API["Subject"]>} subject
 */
function findingLink(check, { workspace, runId, trigger, deployment, quota, pool } = {}) {
  if (pool) return { view: "nodes", query: { workspace } };
  if (quota) return { view: QUOTA_VIEWS[quota] ?? "nodes", query: { workspace } };
  if (runId) return { ...runLink(runId), query: { workspace } };
  if (trigger) return { view: "triggers", query: { workspace, name: trigger } };
  if (workspace && !deployment && check === "modules") {
    return { view: "secrets", query: { workspace } };
  }
  if (workspace) return { view: deployment ? "deployments" : "schedules", query: { workspace } };
  return CHECK_PAGES[check] ?? { view: "nodes" };
}

const capitalize = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/**
 * @param {string} check
 * @param {API["Finding"]} finding
 */
function checkItem(check, { problem, remedy, subject }, workspace) {
  return {
    name: check === "drains" ? "Maintenance" : capitalize(check),
    note: subject?.workspace === workspace ? undefined : subject?.workspace,
    text: problem,
    remedy: capitalize(remedy),
    link: findingLink(check, subject),
  };
}

/**
 * Returns the schedules, triggers and webhooks that a user has paused.
 * @param {Documents} docs
 */
function pausedItems({ schedules, triggers, webhooks }) {
  const byUser = (docs) => Object.entries(docs ?? {}).filter(([, d]) => d.paused && !d.reason);
  const item = (name, note, { pausedBy, pausedAt }, link) => {
    const text = pausedBy ? `Paused by ${userName(pausedBy)}` : "Paused";
    return { name, note, text, since: pausedAt, link };
  };
  return [
    ...byUser(schedules).map(([name, s]) => item(name, "schedule", s, scheduleLink(name))),
    ...byUser(triggers).map(([name, t]) =>
      item(name, "trigger", t, { view: "triggers", query: { name } }),
    ),
    ...(webhooks ?? [])
      .filter((hook) => hook.pausedAt)
      .map((hook) => item(hook.name, "webhook", hook, { view: "webhooks" })),
  ];
}

/**
 * Returns a list of items { name, note, text, since, link } for each section of the page. A missing
 * document contributes nothing. workspace is the workspace's name.
 * @param {Documents} docs
 */
export function assess(docs, workspace, now) {
  const { overview, health, schedules, triggers, webhooks, alerts } = docs;
  const paused = pausedItems(docs);
  const muted = (alerts ?? [])
    .filter((alert) => alert.mutedUntil)
    .map(({ name, mutedUntil }) => ({
      name,
      note: "alert",
      text: `Muted${untilText(mutedUntil)}`,
      link: { view: "alerts" },
    }));
  const retrying = docs.failures?.retrying ?? [];
  /** @type {Record<string, Record<string, any>[]>} */
  const result = {
    failing: [],
    keepFailing: retrying.filter((group) => group.retries?.keepsFailing).map(retryingItem),
    retrying: retrying.filter((group) => !group.retries?.keepsFailing).map(retryingItem),
    withdrawn: withdrawnItems(docs),
    unhandled: [],
    late: [],
    questions: [],
    health: [],
    paused,
    muted,
    advice: [],
  };
  // Several sources can report the same run. The first has the best explanation.
  const addLate = (item) => {
    const runId = item.link.parts?.[0];
    if (!runId || !result.late.some((i) => i.link.parts?.[0] === runId)) result.late.push(item);
  };
  for (const group of overview?.failing ?? []) {
    if (!schedules?.[group.run.schedule ?? ""]?.each)
      result.failing.push(...failedItems(group, docs));
  }
  for (const { run, count: runs, since } of overview?.unhandled ?? []) {
    const note = runs > 1 ? count(runs, "run") : run.arguments;
    result.unhandled.push({
      runs,
      name: groupName(run),
      note,
      text: unhandledText(run),
      since,
      link: runLink(run.runId),
    });
  }
  const knownRuns = [overview?.running, overview?.queued, overview?.failing].flatMap(
    (list) => list?.map((entry) => entry.run) ?? [],
  );
  const stalled = new Set();
  for (const check of health?.checks ?? []) {
    if (check.name === "quorum") continue; // running a single node is a choice
    for (const note of check.notes ?? []) {
      const { schedule: name, reason, since, runId } = note.subject ?? {};
      if (name && note.subject?.workspace === workspace) {
        stalled.add(name);
        const link = runId ? runLink(runId) : scheduleLink(name);
        addLate({ name, note: "schedule", text: capitalize(reason), since, link });
      } else {
        result.advice.push(checkItem(check.name, note, workspace));
      }
    }
  }
  for (const check of health?.checks ?? []) {
    for (const finding of check.findings) {
      const { subject } = finding;
      const link = findingLink(check.name, subject);
      const isLocal = subject?.workspace === workspace;
      if (isLocal && subject?.runId) {
        const run = knownRuns.find((r) => r.runId === subject.runId);
        const name = run ? runName(run) : subject.runId;
        addLate({ name, note: "stuck", text: subject.reason, since: subject.since, link });
      } else if (isLocal && subject?.trigger) {
        const { kind, reason } = subject;
        const text = capitalize(kind === "failing" ? reason : `${kind}: ${reason}`);
        const list = kind === "overdue" || kind === "waiting" ? result.late : result.failing;
        const since = kind === "overdue" ? triggers?.[subject.trigger]?.expectedBy : undefined;
        list.push({ name: subject.trigger, note: "trigger", text, since, link });
      } else {
        const isAdvice = check.name === "backups" || (subject && !isLocal);
        result[isAdvice ? "advice" : "health"].push(checkItem(check.name, finding, workspace));
      }
    }
  }
  for (const [name, s] of Object.entries(schedules ?? {})) {
    if (s.each?.failed.length) {
      const text = `${s.each.failed.length} of ${count(s.each.total, "value")} failed`;
      result.failing.push({ name, note: "backfill", text, link: scheduleLink(name) });
    }
    const item = lateSchedule(name, s, overview?.caughtUp?.includes(name));
    if (item && !stalled.has(name)) addLate(item);
  }
  for (const hook of webhooks ?? []) {
    if (hook.pausedAt) continue;
    const item = { name: hook.name, note: "webhook", link: { view: "webhooks" } };
    const isCurrent = (at) => at > (hook.calledAt ?? 0) && now - at < REFUSAL_WINDOW;
    if (hook.trouble) {
      result.failing.push({ ...item, text: hook.trouble });
    } else if (isCurrent(hook.rejectedAt)) {
      const text = `Refused a request: ${hook.rejection}`;
      result.failing.push({ ...item, text, since: hook.rejectedAt });
    } else if (isCurrent(hook.refusedAt)) {
      // Anyone can send a request without the secret, so this must not count as a failure.
      const remedy = "If you expected this request, check the sender's configuration";
      result.advice.push({ ...item, text: `Refused a request: ${hook.refusal}`, remedy });
    }
  }
  for (const { name, trouble } of alerts ?? []) {
    if (trouble)
      result.failing.push({ name, note: "alert", text: trouble, link: { view: "alerts" } });
  }
  for (const { run, count: runs, since, reason, blocked } of overview?.queued ?? []) {
    if (!blocked && now - since < MAX_QUEUE_TIME) continue;
    const [note, text] = [`${count(runs, "run")} queued`, reason ?? "Has not started"];
    addLate({ name: runName(run), note, text, since, link: runLink(run.runId) });
  }
  for (const { run, medianMs, reason, blocked } of overview?.running ?? []) {
    if (blocked)
      addLate({ name: runName(run), note: "stuck", text: reason, link: runLink(run.runId) });
    if (!medianMs) continue;
    const text = `Has not finished, but usually takes ${duration(medianMs)}`;
    const link = runLink(run.runId);
    addLate({ name: runName(run), note: "slow", text, since: run.rerunAt ?? run.createdAt, link });
  }
  for (const { run, text, createdAt } of overview?.questions ?? []) {
    const link = runLink(run.runId);
    result.questions.push({
      name: runName(run) || run.runId,
      note: run.arguments,
      text,
      since: createdAt,
      link,
    });
  }
  return result;
}

/**
 * Returns a message for each part of the documents that the node could not check.
 * @param {Documents} docs
 */
export function uncheckedParts({ overview, failures, health }) {
  const archiveError = overview?.archiveError ?? failures?.archiveError;
  const checks = health?.checks ?? [];
  const unreported = [...new Set(checks.flatMap((check) => check.unreported ?? []))];
  return [
    archiveError && `Could not read all archived runs: ${archiveError}`,
    overview?.truncated && "The node is still counting older runs.",
    ...checks
      .filter((check) => check.status === "unknown")
      .map((check) => `Health check "${check.name}": ${check.summary}.`),
    unreported.length > 0 &&
      `The health checks are incomplete: no report from ${unreported.join(", ")}.`,
  ].filter(Boolean);
}

/**
 * Returns the verdict { level, text } for an assessment. omitted counts the failures and questions
 * that the node did not list, failedRuns the open failures, and retryingRuns the runs between
 * attempts. unknown is that of /api/failures. The level is "good" only if nothing is loading,
 * unchecked or retrying.
 * @param {ReturnType<typeof assess>} items
 * @param {Props<{ unknown?: API["Failures"]["unknown"] }>} counts
 */
export function verdict(
  items,
  { omitted, failedRuns = 0, retryingRuns = 0, unknown, loading, unchecked },
) {
  const { failing, late, questions, health } = items;
  const paused = items.paused.length > 0 ? [`${items.paused.length} paused`] : [];
  if (items.muted.length > 0) paused.push(`${count(items.muted.length, "alert")} muted`);
  const countRuns = (list) => list.reduce((sum, { runs }) => sum + runs, 0);
  const unhandled = countRuns(items.unhandled) + (omitted?.unhandled ?? 0);
  const keepFailing = Math.min(countRuns(items.keepFailing), retryingRuns); // a run can be in several groups
  const retrying =
    retryingRuns > keepFailing ? [`${count(retryingRuns - keepFailing, "run")} retrying`] : [];
  const withdrawn = countRuns(items.withdrawn);
  const failures = failing.length + (omitted?.failing ?? 0);
  const waiting = questions.length + (omitted?.questions ?? 0);
  const runs = failedRuns > failures ? ` (${count(failedRuns, "run")})` : "";
  // The others are counted with their runs.
  const outcomes = unknown ? unknown.total - unknown.inFailedRuns : 0;
  const parts = [
    keepFailing > 0 && `${count(keepFailing, "run keeps", "runs keep")} failing`,
    failures > 0 && `${failures.toLocaleString("en")} failing${runs}`,
    failures === 0 && failedRuns > 0 && count(failedRuns, "failed run"),
    unhandled > 0 && `${count(unhandled, "run")} with failed tasks`,
    outcomes > 0 && count(outcomes, `${unknown?.inFailedRuns ? "other " : ""}unknown outcome`),
    withdrawn > 0 && `${count(withdrawn, "run")} on rolled-back code`,
    late.length > 0 && `${late.length} late or stuck`,
    waiting > 0 && `${count(waiting, "question")} waiting`,
    health.length > 0 && count(health.length, "health problem"),
  ].filter(Boolean);
  if (parts.length > 0) {
    const isBad = keepFailing + failures + failedRuns + unhandled + outcomes + health.length > 0;
    return { level: isBad ? "bad" : "wait", text: [...parts, ...retrying, ...paused].join(", ") };
  }
  if (unchecked) return { level: "wait", text: "Some checks could not be run" };
  if (loading) return { level: "muted", text: "Checking…" };
  if (retrying.length > 0) return { level: "retrying", text: [...retrying, ...paused].join(", ") };
  const summary = paused.length > 0 ? "No failures" : "Everything is running normally";
  const advice = items.advice.length > 0 ? [count(items.advice.length, "recommendation")] : [];
  return { level: "good", text: [summary, ...paused, ...advice].join(", ") };
}
