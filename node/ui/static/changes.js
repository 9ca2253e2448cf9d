// The forms and buttons that change settings, and the report of what a change did.

import { errorMessage } from "./api.js";
import { useDeniedReason } from "./permissions.js";
import { showToast } from "./toasts.js";
import { html, useEffect, useLayoutEffect, useRef, useState } from "./view.js";

/** Marks a line of a report as a warning. */
export const warning = (text) => ({ text: `Warning: ${text}`, class: "wait" });

/**
 * Runs the changes of a page, one at a time. role is the role that they require, and refresh reloads
 * what they affect.
 *
 * run(action) resolves to whether the change was made. action resolves to the lines of its report,
 * or to nothing if the user has declined. It may call its argument to show progress. If the user
 * has left the page by then, the report is a toast.
 */
export function useChanges(role, refresh) {
  const denied = useDeniedReason(role);
  const [report, setReport] = useState({ lines: [] });
  const busy = useRef(false);
  const closed = useRef(false);
  useEffect(() => () => (closed.current = true), []);
  const run = async (action) => {
    if (busy.current) return false;
    busy.current = true;
    setReport({ lines: [], busy: true });
    try {
      const lines = await action((text) => setReport({ lines: [text], busy: true }));
      setReport({ lines: lines || [] });
      if (lines && closed.current) {
        const temporary = !lines.some((line) => line.class); // warnings stay until dismissed
        showToast("Done", lines.map((line) => line.text ?? line).join(" "), { temporary });
      }
      return Boolean(lines);
    } catch (error) {
      setReport({ lines: [], error });
      if (closed.current) showToast("Error", errorMessage(error));
      return false;
    } finally {
      busy.current = false;
      refresh();
    }
  };
  return { denied, report, run };
}

/** Shows the outcome of the latest change. It takes the focus, as the button may be gone. */
export function Report({ changes: { report } }) {
  const { lines, error } = report;
  const element = useRef(null);
  useLayoutEffect(() => element.current?.focus(), [report]);
  if (lines.length === 0 && !error) return null;
  return html`
    <div class="card change-report" ref=${element} tabindex="-1" role=${error ? "alert" : "status"}>
      ${lines.map((line) => html`<p class=${line.class}>${line.text ?? line} ${line.control}</p>`)}
      ${error && html`<p class="problem">${errorMessage(error)}</p>`}
      ${error?.details?.traceback && html`<pre>${error.details.traceback}</pre>`}
    </div>
  `;
}

/** A button that acts on the list item called name. It is hidden if the role does not allow it. */
export function ItemButton({ changes, label, name, onClick }) {
  return (
    !changes.denied &&
    html`
      <button aria-label=${`${label} ${name}`} aria-disabled=${changes.report.busy} onClick=${() => changes.report.busy || onClick()}>
        ${label}
      </button>
    `
  );
}

/**
 * A form whose fields are locked while submit(fields, showProgress) makes its change, and cleared
 * once it has. fields are the form's elements, by name. Whenever prefill changes, its values replace
 * those of the fields. alternative adds a second button, as { button, submit }.
 */
export function ChangeForm({ changes, title, button, submit, alternative, prefill, children }) {
  const form = useRef(null);
  useLayoutEffect(() => {
    for (const [name, value] of Object.entries(prefill ?? {})) {
      form.current.elements[name].value = value;
      form.current.elements[name].focus();
    }
  }, [prefill]);
  if (changes.denied) return html`<h2>${title}</h2><p class="muted">${changes.denied}</p>`;
  const onSubmit = async (event) => {
    event.preventDefault();
    if (changes.report.busy) return;
    const { target, submitter } = event;
    const action = submitter?.name === "alternative" ? alternative.submit : submit;
    lockFields(target, true);
    if (await changes.run((showProgress) => action(target.elements, showProgress))) target.reset();
    lockFields(target, false);
  };
  return html`
    <form class="change" ref=${form} aria-label=${title} autocomplete="off" onSubmit=${onSubmit}>
      <h2>${title}</h2>
      ${children}
      <p>
        <button class="primary" aria-disabled=${changes.report.busy}>${button}</button>${" "}
        ${alternative && html`<button name="alternative" aria-disabled=${changes.report.busy}>${alternative.button}</button>`}
      </p>
    </form>
  `;
}

/** Text fields become read-only instead of disabled, so that they keep the focus. */
function lockFields(form, locked) {
  for (const field of form.querySelectorAll("input, select, textarea")) {
    field[field.matches("select, [type=checkbox]") ? "disabled" : "readOnly"] = locked;
  }
}

/** A labeled text field of a ChangeForm. as is "input" or "textarea". */
export function TextField({ as = "input", label, help, ...attributes }) {
  return html`
    <label>
      ${label} ${help && html`<span class="muted">${help}</span>`}
      <${as} spellcheck=${false} autocapitalize="off" ...${attributes} />
    </label>
  `;
}
