// The form field that makes a run ignore cached results and replace them.

import { html, useState } from "../view.js";

/** Returns the field's value as the refresh option of a request, or undefined if it is off. */
export function readRefresh(form) {
  const { refresh, "refresh-tasks": tasks } = form.elements;
  if (!refresh?.checked) return undefined;
  return { tasks: (tasks?.value ?? "").split(/[\s,]+/).filter(Boolean) };
}

export function RefreshField() {
  const [checked, setChecked] = useState(false);
  return html`
    <div class="field">
      <label>
        <input type="checkbox" name="refresh" onInput=${(event) => setChecked(event.target.checked)} />
        ${" "}Ignore cached results and replace them
      </label>
    </div>
    <div class="field" hidden=${!checked}>
      <label for="refresh-tasks">Only for these tasks <span class="muted">names, separated by commas</span></label>
      <input id="refresh-tasks" type="text" placeholder="all tasks" autocapitalize="none" spellcheck=${false} />
    </div>
  `;
}
