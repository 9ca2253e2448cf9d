// Reports what new code or variables have done to the schedules and triggers of a workspace. The CLI
// has the same report, in cmd/coflux/deploytriggers.go.

import { get, topic } from "../api.js";
import { warning } from "../changes.js";
import { duration } from "../format.js";

/** Fetches the documents that activationReport compares. Resolves to null if that fails. */
export async function readAutomation(workspace) {
  const names = ["schedules", "triggers", "alerts", "manifests"];
  const read = async (name) => [name, await get(topic("workspaces", workspace, name))];
  return Promise.all(names.map(read)).then(Object.fromEntries, () => null);
}

/** Returns the lines of the report. resumed is the field of the response to a rollback. */
export function activationReport(before, after, resumed) {
  if (!before || !after) {
    return [warning("schedules and triggers could not be compared. Check them under Automation.")];
  }
  return [
    ...scheduleChanges(before.schedules, after.schedules, resumed?.schedules),
    ...triggerChanges(before.triggers, after.triggers, resumed?.triggers),
    ...Array.from(problems(after), warning),
  ];
}

function addedText(name, resumed, description, paused) {
  const verb = resumed?.includes(name) ? "resumed" : "added";
  const hint = paused ? ". It is paused: activate it under Automation" : "";
  return `${verb}: ${name}${description}${hint}.`;
}

/** @param {API["Schedule"]} schedule */
function declaredTimes({ cron, timezone, every, calendar }) {
  const times = cron ? `${cron} (${timezone})` : `every ${duration(every)}`;
  return calendar ? `${times}, calendar ${calendar}` : times;
}

/**
 * @param {Record<string, API["Schedule"]>} before
 * @param {Record<string, API["Schedule"]>} after
 */
function* scheduleChanges(before, after, resumed) {
  const timing = (s) => JSON.stringify([s.cron, s.timezone, s.every, s.calendar]);
  const renamed = new Set();
  const started = [];
  for (const [name, s] of Object.entries(after).filter(([, { declared }]) => declared)) {
    const old = s.renamedFrom;
    if (!before[name] && before[old]?.declared && !after[old]?.declared && !renamed.has(old)) {
      renamed.add(old);
      yield `Schedule renamed: ${old} to ${name}, ${declaredTimes(s)}${s.paused ? " (paused)" : ""}.`;
    } else if (!before[name]) {
      if (!s.paused) started.push(name);
      yield `Schedule ${addedText(name, resumed, `, ${declaredTimes(s)}`, s.paused)}`;
    } else if (timing(before[name]) !== timing(s)) {
      yield `Schedule changed: ${name}, ${declaredTimes(s)}.`;
    } else if (JSON.stringify(before[name].arguments) !== JSON.stringify(s.arguments)) {
      yield `Schedule changed: ${name} has new arguments.`;
    }
  }
  for (const [name, s] of Object.entries(before)) {
    if (!s.declared || after[name] || renamed.has(name)) continue;
    yield `Schedule removed: ${name}, ${declaredTimes(s)}.`;
    if (s.paused && started.length > 0) {
      yield warning(
        `${name} was paused. If ${started.join(" or ")} replaces it, pause that under Automation.`,
      );
    }
  }
}

function* triggerChanges(before, after, resumed) {
  const watched = ({ source }) => JSON.stringify([source.kind, source.what, source.exclude]);
  const renamed = new Set();
  for (const [name, t] of Object.entries(after)) {
    const old = before[name] ?? before[t.succeeds];
    if (!old) {
      yield `Trigger ${addedText(name, resumed, ` watches ${t.watches}`, t.paused)}`;
      continue;
    }
    if (!before[name]) {
      renamed.add(t.succeeds);
      yield `Trigger renamed: ${t.succeeds} to ${name}, with its state${t.paused ? " (paused)" : ""}.`;
    }
    if (watched(old) !== watched(t)) {
      yield `Trigger changed: ${name} watches ${t.watches}.${newFilesText(t.source)}`;
    }
  }
  for (const [name, t] of Object.entries(before)) {
    if (!after[name] && !renamed.has(name)) yield `Trigger removed: ${name} watched ${t.watches}.`;
  }
}

function newFilesText({ kind, skipExisting }) {
  if (kind !== "files") return "";
  return skipExisting
    ? " Newly matching files start runs, unless they are older than the trigger (existing=False)."
    : " All newly matching files start runs, including old ones.";
}

/** Describes the schedules and triggers that cannot work as declared. */
function* problems({ schedules, triggers, alerts, manifests }) {
  const byReason = new Map();
  for (const [name, { blocked }] of Object.entries(schedules)) {
    if (byReason.has(blocked)) byReason.get(blocked).others++;
    else if (blocked) byReason.set(blocked, { name, others: 0 });
  }
  for (const [reason, { name, others }] of byReason) {
    yield `schedule ${name}${others ? ` and ${others} more` : ""} cannot start: ${reason}.`;
  }
  for (const [name, { source, expectedBy, overdue }] of Object.entries(triggers)) {
    if (source.expect && !expectedBy && overdue) yield `trigger ${name}: ${overdue}.`;
    const covers = (alert) => alert.on.includes("missed") && (alert.workflow ?? name) === name;
    if (source.expect && !alerts.some(covers)) {
      yield `trigger ${name} has expect=, but no alert on "missed" covers it, so no notification will be sent.`;
    }
    for (const upstream of source.kind === "finished" ? source.what : []) {
      const [module, target] = upstream.split("/");
      if (manifests[module]?.[target]) continue;
      yield (
        `trigger ${name} depends on ${upstream}, which does not exist. If it was renamed, ` +
        "update finished(...) now: runs that finish in the meantime will not trigger it."
      );
    }
  }
}
