// Writes whose outcome is unknown: they have failed, but may be applied anyway.

const MAY_BE_APPLIED = "the change may have been applied, or may be applied later";

/** The POST routes whose outcome is not reported, because they change no workspace or node. */
const UNREPORTED =
  /^\/api\/(check_run|check_answer|parse_value|compare_automation|test_trigger|preview_history|login|open_link)\b/;

/** Reports whether a POST request may be applied despite its error. */
export function mayBeApplied(path, { status, outcome }) {
  if (UNREPORTED.test(path)) return false;
  if (outcome) return outcome !== "not_applied";
  // There was no response, or it came from a proxy.
  return status === 0 || status >= 500;
}

/** Adds an unknown outcome to an error. requestId is set if repeating the action will reuse it. */
export function markUnknown(error, requestId) {
  if (!error.message.includes(MAY_BE_APPLIED)) error.message += `; ${MAY_BE_APPLIED}`;
  const hint = requestId
    ? "To retry safely, repeat the same action within ten minutes, without reloading the page " +
      `(request ID ${requestId}).`
    : "Check whether it was applied before you repeat it.";
  return Object.assign(error, { outcome: "unknown", requestId, hint });
}

/** The writes with an unknown outcome, as { id, setting }, by path and body. */
const unresolved = new Map();

/** Identifies the object whose state a write replaces. It is null for writes that add something. */
function settingOf(path, body) {
  const kind = path.match(/^\/api\/(?:pause|resume|set|create|update|delete)_(\w+)/)?.[1];
  if (!kind) return null;
  const { workspaceId, name } = JSON.parse(body);
  return JSON.stringify([kind, workspaceId, name]);
}

/** Returns the request ID of an equal write whose outcome is unknown, if there is one. */
export function unresolvedID(path, body) {
  return unresolved.get(path + body)?.id;
}

/** Records a write that was or may be applied. id is set if a repetition must reuse it. */
export function recordWrite(path, body, id) {
  const setting = settingOf(path, body);
  // After "pause" and "resume", another "pause" is a new write, not a retry.
  for (const [key, other] of unresolved) {
    if (key === path + body || (setting && other.setting === setting)) unresolved.delete(key);
  }
  if (id) unresolved.set(path + body, { id, setting });
}
