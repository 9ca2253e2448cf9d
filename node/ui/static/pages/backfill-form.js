// The form that runs a schedule for its past times. It shows what it will start before it does.

import { errorMessage, postIdempotent } from "../api.js";
import { count } from "../format.js";
import { html, useEffect, useRef, useState } from "../view.js";
import { RefreshField, readRefresh } from "./refresh.js";
import { scheduleURL } from "./schedule-parts.js";

/**
 * range has the initial from and to.
 * @param {Props<{ schedule: API["Schedule"] }>} props
 */
export function BackfillForm({ workspace, name, schedule, range, close }) {
  const [fields, setFields] = useState({ from: range.from, to: range.to, atMost: "" });
  const [preview, setPreview] = useState(null); // { request, plan }
  const [problem, setProblem] = useState("");
  const [refresh, setRefresh] = useState();
  const [busy, setBusy] = useState(false);
  const form = useRef(null);
  useEffect(() => form.current.querySelector("input").focus(), []);
  // A refresh is usually meant for the times that have succeeded.
  const skipSucceeded = fields.skipSucceeded ?? !refresh;
  const request = {
    workspaceId: workspace,
    name,
    from: fields.from.trim(),
    to: fields.to.trim(),
    skipSucceeded,
    refresh,
    ...(fields.atMost && { atMost: Number(fields.atMost) }),
  };
  // A preview applies only to the fields for which it was made.
  const plan = preview?.request === JSON.stringify(request) ? preview.plan : null;
  const dryRun = !(plan?.runs > 0);
  const submit = async (event) => {
    event.preventDefault();
    if (busy) return;
    setBusy(true);
    setProblem("");
    try {
      const response = await postIdempotent("/api/backfill_schedule", { ...request, dryRun });
      setPreview({ request: JSON.stringify(request), plan: response });
      if (!dryRun && (response.runs > 0 || response.exists))
        location.hash = scheduleURL(response.backfill);
    } catch (error) {
      setProblem(errorMessage(error));
    }
    setBusy(false);
  };
  const field = (key, label, attributes) => html`
    <label>
      ${label}
      <input name=${key} value=${fields[key]} onInput=${(event) => setFields({ ...fields, [key]: event.target.value })} ...${attributes} />
    </label>
  `;
  const date = { type: "text", required: true, placeholder: "YYYY-MM-DD" };
  const defaultAtMost = schedule.overlap === "allow" ? "4" : "1";
  return html`
    <form class="backfill-form" aria-label="Backfill" ref=${form} onSubmit=${submit}
      onInput=${() => setRefresh(readRefresh(form.current))}
      onKeyDown=${(event) => event.key === "Escape" && close()}>
      <p class="muted">Runs the schedule for its past times. Both dates are included, and are in ${schedule.timezone}.</p>
      <div class="range">
        ${field("from", "From", date)}
        ${field("to", "To", date)}
        ${field("atMost", "Runs at a time", { type: "number", min: 1, max: 100, placeholder: defaultAtMost })}
      </div>
      <p>
        <label>
          <input type="checkbox" checked=${skipSucceeded} onInput=${(event) => setFields({ ...fields, skipSucceeded: event.target.checked })} />
          ${" "}Leave out the times that already succeeded
        </label>
      </p>
      <${RefreshField} />
      <div role="status">
        ${
          plan &&
          html`
            <p>
              ${plan.summary}
              ${plan.exists && html`${" "}<a href=${scheduleURL(plan.backfill)}>Open it</a> to retry its failed runs, or delete it there to start again.`}
            </p>
          `
        }
        ${plan?.warning && html`<p class="wait">${plan.warning}</p>`}
      </div>
      <p class="problem" role="alert">${problem}</p>
      <p>
        <button type="submit" class="primary">${dryRun ? "Preview" : `Start ${count(plan.runs, "run")}`}</button>${" "}
        <button type="button" onClick=${close}>Cancel</button>
      </p>
    </form>
  `;
}
