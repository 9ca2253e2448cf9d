// The button that starts a bulk change, after the user has confirmed the number of runs.

import { errorMessage } from "../api.js";
import { confirmAction } from "../dialog.js";
import { count } from "../format.js";
import { useDeniedReason } from "../permissions.js";
import { showToast } from "../toasts.js";
import { html, useState } from "../view.js";
import { previewChange, startChange } from "./change.js";

export const ACTIONS = {
  retry: {
    verb: "Retry",
    active: "Retrying",
    past: "Retried",
    effect:
      "The function that failed starts again on the current code, so fix the cause first. Whatever it did before its error happens again, with the same idempotency key. Runs that may repeat more than that are skipped and reported.",
  },
  dismiss: {
    verb: "Dismiss",
    active: "Dismissing",
    past: "Dismissed",
    effect: "They no longer count as open failures. You can still find and retry them under Runs.",
    none: "No matching run is an open failure.",
  },
  cancel: {
    verb: "Cancel",
    active: "Cancelling",
    past: "Cancelled",
    effect: "Their progress will be lost.",
    decline: "Keep them",
  },
  move: {
    verb: "Move",
    active: "Moving",
    past: "Moved",
    effect:
      "They will start with the current code and variables. Runs that cannot move are reported.",
    none: "No matching run is queued on older code or variables.",
  },
};

const RETRY_NOW = {
  ...ACTIONS.retry,
  effect:
    "Their next attempts start without waiting for the backoff, on the version that they use now. Each counts against the limit of retries, so fix the cause first.",
  none: "No matching run is waiting for a retry.",
};

/**
 * filter has the parameters of /api/runs, and subject describes the runs that it selects. With a
 * cursor, the button resumes a change. A decision about a rollback replaces the texts of a retry,
 * and adds fields to its request.
 */
export function BulkButton(props) {
  const { workspace, action, filter, subject, cursor, primary, disabled, decision, children } =
    props;
  const [busy, setBusy] = useState(false);
  const denied = useDeniedReason("submit");
  const isRetryNow = action === "retry" && filter.status === "retrying";
  const {
    verb,
    effect,
    decline,
    none = "No run matches.",
  } = decision ?? (isRetryNow ? RETRY_NOW : ACTIONS[action]);
  const start = async () => {
    const request = { workspaceId: workspace, action, filter, ...decision?.fields };
    const preview = await previewChange(cursor ? { ...request, cursor, dryRun: true } : request);
    const label = `${verb} ${count(preview.total ?? 0, "run")}${isRetryNow ? " now" : ""}`;
    const incomplete = preview.archiveError && `Some runs are left out: ${preview.archiveError}.`;
    const scope =
      action === "retry" &&
      !isRetryNow &&
      !filter.failure &&
      "This includes failures that were dismissed or resolved. To leave them out, add failure:open to the filter.";
    const waiters =
      action === "cancel" &&
      filter.status?.includes("queued") &&
      "This includes runs that are delayed, asleep or waiting for an event. To leave them out, filter by backlog.";
    const example = await decision?.explain?.();
    const details = [subject, effect, example, preview.oldResults, scope, waiters, incomplete]
      .filter(Boolean)
      .join("\n\n");
    if (!preview.total) {
      showToast(`Nothing to ${action}`, incomplete || none, { temporary: true });
    } else if (await confirmAction(label, `${label}?`, details, decline)) {
      startChange(request, subject, preview);
    }
  };
  const onClick = async () => {
    if (busy) return;
    setBusy(true);
    await start().catch((error) => showToast("Error", errorMessage(error)));
    setBusy(false);
  };
  return html`
    <button
      class=${primary ? "primary" : null}
      disabled=${disabled || denied !== ""}
      aria-disabled=${busy}
      title=${denied || subject}
      onClick=${onClick}
    >
      ${children}
    </button>
  `;
}
