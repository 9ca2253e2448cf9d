// Changes every run that matches a filter, one batch per request.

import { errorMessage, post } from "../api.js";
import { timestamp } from "../format.js";
import { signal } from "../view.js";

const STORAGE_KEY = "coflux.changes";
const BATCH_TIMEOUT = 60_000;
const RETRY_DELAY = 1000;
const RETRY_WINDOW = 120_000; // without progress for this long, a change waits for the user

/** The changes of this tab, until the user closes their reports. A new one replaces those that are done. */
export const bulkChanges = signal(/** @type {any[]} */ ([]));

/** Counts the runs that a request selects, and returns { total, cursor }. Changes nothing. */
export async function previewChange(request) {
  try {
    return await post("/api/change_runs", request, BATCH_TIMEOUT);
  } catch (error) {
    throw error.outcome === "unknown"
      ? new Error("The runs could not be counted, and none was changed. Try again")
      : error;
  }
}

/** Dismisses a few runs, without a report. */
export async function dismissRuns(workspaceId, runIds) {
  const request = { workspaceId, action: "dismiss", filter: {}, runIds };
  const preview = await previewChange(request);
  if (!preview.total) throw new Error(preview.archiveError ?? "The failure is already resolved");
  for (let { cursor } = preview; cursor;) {
    const batch = await post("/api/change_runs", { ...request, cursor });
    const [skipped] = batch.skipped ?? [];
    if (skipped) throw new Error(`${skipped.runId} was not dismissed: ${skipped.reason}`);
    cursor = batch.cursor;
  }
}

/** Starts a change from its preview. subject describes its runs. Resolves when it ends or stops. */
export function startChange(request, subject, { total = 0, cursor }) {
  const change = { request, subject, total, cursor, firstCursor: cursor, changed: 0, skipped: [] };
  bulkChanges.value = [...bulkChanges.value.filter(({ state }) => state !== "done"), change];
  return resumeChange(change);
}

/**
 * Sends the remaining batches. A batch is safe to repeat, so it is retried while the mesh is
 * unavailable. A change's state is running, stopping, stopped or done.
 */
export async function resumeChange(change) {
  update(change, { state: "running", problem: "", progressAt: Date.now() });
  while (change.cursor && change.state === "running") {
    try {
      const batch = await post(
        "/api/change_runs",
        { ...change.request, cursor: change.cursor },
        BATCH_TIMEOUT,
      );
      update(change, {
        cursor: batch.cursor,
        changed: change.changed + batch.changed,
        skipped: mergeSkipped(change.skipped, batch.skipped ?? []),
        archiveError: batch.archiveError ?? change.archiveError,
        problem: "",
        progressAt: Date.now(),
      });
    } catch (error) {
      const temporary = [0, 429, 502, 503, 504].includes(error.status);
      const noResponse = temporary && error.outcome === "unknown";
      update(change, {
        problem: noResponse ? "The last request got no response." : errorMessage(error),
      });
      if (!temporary || Date.now() - change.progressAt > RETRY_WINDOW) break;
      await new Promise((resolve) => setTimeout(resolve, RETRY_DELAY));
    }
  }
  update(change, { state: change.cursor ? "stopped" : "done" });
}

/** Stops a change after the batch in progress. */
export function stopChange(change) {
  update(change, { state: "stopping" });
}

/** Goes through a finished retry again, and includes the runs that would repeat steps. */
export function repeatSteps(change) {
  const request = { ...change.request, repeatSteps: true };
  update(change, { request, cursor: change.firstCursor, skipped: [] });
  return resumeChange(change);
}

export function closeChange(change) {
  publish(bulkChanges.value.filter((other) => other !== change));
}

/** Restores the changes after a reload. A tab that is reopened much later does not resume them. */
export function restoreChanges() {
  try {
    bulkChanges.value = JSON.parse(sessionStorage.getItem(STORAGE_KEY) ?? "[]");
  } catch {
    /* storage is unavailable */
  }
  for (const change of bulkChanges.value) {
    const isRecent = Date.now() - change.progressAt < RETRY_WINDOW;
    if (change.state === "running" && isRecent) resumeChange(change);
    else update(change, { state: change.cursor ? "stopped" : "done" });
  }
}

/** Describes the unfinished changes for a link to another node, which cannot read this tab's storage. */
export function exportChanges() {
  const requests = bulkChanges.value
    .filter((change) => change.cursor)
    .map(({ request, firstCursor }) => ({ ...request, cursor: firstCursor }));
  return requests.length > 0 ? JSON.stringify(requests) : "";
}

/** Parses the result of exportChanges. Anyone can write a link, so the user must confirm each change. */
export function importChanges(text) {
  try {
    return JSON.parse(text).map(({ workspaceId, action, filter, cursor }) => {
      const terms = Object.entries(filter).map(([key, value]) =>
        typeof value === "number" ? `${key}:${timestamp(value)}` : `${key}:${value}`,
      );
      return {
        workspace: workspaceId,
        action,
        filter,
        cursor,
        subject: terms.join(" ") || "All runs",
      };
    });
  } catch {
    return [];
  }
}

/** Adds up the skipped runs by reason, and keeps the first example of each. */
export function mergeSkipped(earlier, added) {
  const byReason = new Map();
  for (const entry of [...earlier, ...added]) {
    const first = byReason.get(entry.reason);
    byReason.set(entry.reason, first ? { ...first, count: first.count + entry.count } : entry);
  }
  return [...byReason.values()];
}

function update(change, fields) {
  Object.assign(change, fields);
  publish([...bulkChanges.value]);
}

function publish(changes) {
  bulkChanges.value = changes;
  try {
    sessionStorage.setItem(STORAGE_KEY, JSON.stringify(changes));
  } catch {
    /* without storage, a reload ends the changes */
  }
}
