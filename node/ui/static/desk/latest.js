// The desk's view of a workflow's latest scheduled results.

import { html } from "../view.js";
import { Result } from "./result.js";
import { apiPath, usePolling } from "./router.js";
import { STATUS_LABELS, friendlyError, isFinished, title } from "./text.js";

const CORRECTED =
  "The data has been corrected since this report was made, so its figures may be wrong.";

/** Formats a time as it reads in the schedule's zone, so that everyone sees the same day. */
const scheduledTime = (text) =>
  new Date(`${text.slice(0, 19)}Z`).toLocaleString(undefined, {
    dateStyle: "full",
    timeStyle: "short",
    timeZone: "UTC",
  });

/** @param {Props<{ run: API["DeskScheduledRun"] }>} props */
function Explanation({ run }) {
  if (run.outdated) return html`<p>${CORRECTED}</p>`;
  if (run.status === "completed") return null;
  if (run.status === "gone") return html`<p>This report has expired, and has been deleted.</p>`;
  if (!isFinished(run.status)) return html`<p>This report is being prepared again.</p>`;
  return html`
    <p>
      The latest report could not be made. Contact the person who sent you the link, and quote this
      reference: <b>${run.runId}</b>
    </p>
  `;
}

/** @param {Props<{ report: API["DeskReport"] }>} props */
function Report({ report: { name, latest, earlier }, isNamed }) {
  const shown = earlier ?? latest;
  const label = latest.outdated ? "Out of date" : STATUS_LABELS[latest.status];
  return html`
    <section>
      <div class=${`state ${latest.outdated ? "warnings" : latest.status}`} role="status">
        <h2>${isNamed && name && `${title(name)}: `}${label}</h2>
        <p>For ${scheduledTime(latest.scheduledFor)}</p>
        <${Explanation} run=${latest} />
      </div>
      ${
        earlier &&
        html`
          <div class="state warnings">
            <h2>An older report</h2>
            <p>What follows was made earlier, for ${scheduledTime(earlier.scheduledFor)}.</p>
            <${Explanation} run=${earlier} />
          </div>
        `
      }
      ${shown.result && html`<${Result} key=${`${shown.runId} ${JSON.stringify(shown.result)}`} run=${shown} />`}
    </section>
  `;
}

/** @param {Props<{ workflow: API["DeskWorkflow"] }>} props */
export function Latest({ workflow: { workspaceId, module, target } }) {
  const { value, error } = usePolling(
    apiPath("/api/desk/latest", { workspaceId, module, target }),
    () => 30_000,
  );
  return html`
    ${error && html`<p class="error-banner" role="alert">${friendlyError(error)}</p>`}
    ${value?.reports.length === 0 && html`<p>There is no report yet. The first will appear here.</p>`}
    ${value?.reports.map((report) => html`<${Report} report=${report} isNamed=${value.reports.length > 1} />`)}
  `;
}
