// The fields of every form that takes values: workflows, schedules, the desk, questions and repairs.
// The inputs are uncontrolled.

import { errorMessage } from "../api.js";
import { withCodeSpans } from "../markdown.js";
import { html, useRef, useState } from "../view.js";
import { capitalize, choiceLabel, fieldHints } from "./hints.js";
import { readEntries } from "./read.js";
import { canShow, memberEntries } from "./schema.js";
import { toText } from "./text.js";
import { Uploads, finishUploads } from "./uploads.js";

/** @typedef {import("./schema.js").FormEntry} FormEntry */

/**
 * @typedef {object} FormOptions
 * @property {string} [workspace] the ID of the workspace that receives uploads
 * @property {(entry: FormEntry) => string} [label] names an entry that has no label
 * @property {(path: string) => string} [apiPath] adds credentials to the path of a request
 * @property {(error: any) => string} [errorText] formats an error from the node
 */

/**
 * Manages a form. Give ref to the form element, render fields and problem in it, and handle its
 * submission with submitWith.
 * @param {FormEntry[]} allEntries
 * @param {FormOptions} [options]
 */
export function useForm(allEntries, options = {}) {
  const entries = allEntries.map(withUsableField);
  const ref = useRef(null);
  const isSubmitting = useRef(false);
  const [busy, setBusy] = useState(false);
  const [errors, setErrors] = useState({}); // by the ID of an input, or "" for the whole form
  const showErrors = (found) => {
    setErrors(found);
    document.getElementById(Object.keys(found)[0])?.focus();
  };
  const showRefusal = (error) => {
    const entry = entries.find(({ name }) => error.details?.[`namedArguments.${name}`]);
    const text = options.errorText?.(error) ?? (entry ? error.message : errorMessage(error));
    showErrors({ [entry?.id ?? ""]: text });
  };
  /**
   * Returns an event handler that validates the input, and passes it to send as JSON by name.
   * @param {(values: Record<string, string>) => Promise<unknown>} send
   */
  const submitWith = (send) => async (/** @type {Event} */ event) => {
    event.preventDefault();
    if (isSubmitting.current) return;
    isSubmitting.current = true;
    setBusy(true);
    try {
      await finishUploads(ref.current);
      if (!ref.current) return; // the user has left
      const { values, errors: found } = await readEntries(entries, options.apiPath);
      showErrors(found);
      if (Object.keys(found).length === 0) await send(values);
    } catch (error) {
      showRefusal(error);
    } finally {
      isSubmitting.current = false;
      setBusy(false);
    }
  };
  const setError = (id, text) => setErrors((old) => ({ ...old, [id]: text }));
  const fields = entries.map(
    (entry) =>
      html`<${Row} key=${entry.name} entry=${entry} options=${options} errors=${errors} setError=${setError} />`,
  );
  return { ref, entries, fields, busy, problem: errors[""], submitWith };
}

/**
 * Replaces the members of an object with a JSON field, if they cannot show its value or are unwanted.
 * @param {FormEntry} entry
 * @returns {FormEntry}
 */
function withUsableField(entry) {
  if (!entry.asJSON && canShow(entry.field, entry.value)) return entry;
  return { ...entry, field: { ...entry.field, kind: "json" } };
}

/** @param {string} text */
const toSentence = (text) => capitalize(/[.!?]$/.test(text) ? text : `${text}.`);

/**
 * A field with its label, help and error.
 * @param {Props<{ entry: FormEntry, options: FormOptions, errors: Record<string, string> }>} props
 */
function Row({ entry, options, errors, setError }) {
  const { id, field, note } = entry;
  const name = options.label?.(entry) ?? entry.name;
  const isOptional = (entry.optional || field.nullable) && !toText(field, entry.value);
  const help = [entry.help, field.schema.description].filter(Boolean).map(toSentence).join(" ");
  const usesDefault = entry.hasHiddenDefault && entry.value === undefined;
  const hints = [fieldHints(field), usesDefault && "If blank, the default in the code applies."]
    .filter(Boolean)
    .join(" ");
  const describedBy = `${id}-help ${id}-problem`;
  const onInput = () => errors[id] && field.kind !== "files" && setError(id, "");
  const control = () => {
    if (field.kind === "files") {
      return html`<${Uploads} entry=${entry} options=${options} describedBy=${describedBy} setError=${(text) => setError(id, text)} />`;
    }
    if (field.kind !== "object")
      return html`<${Input} entry=${entry} describedBy=${describedBy} />`;
    return html`
      <fieldset id=${id} class="members" aria-label=${name} aria-describedby=${describedBy}>
        ${memberEntries(entry).map(
          (member) =>
            html`<${Row} key=${member.name} entry=${member} options=${options} errors=${errors} setError=${setError} />`,
        )}
      </fieldset>
    `;
  };
  return html`
    <div class="field" onInput=${onInput}>
      <label for=${id}>
        ${entry.label ?? html`${name}${isOptional && html` <span class="muted">(optional)</span>`}`}
      </label>
      <p class="hint" id=${`${id}-help`}>${help && withCodeSpans(help)}${help && hints && " "}${hints}</p>
      ${control()}
      ${entry.footer}
      ${note && html`<p class="wait">${note}</p>`}
      <p class="problem" id=${`${id}-problem`} role="alert">${errors[id]}</p>
    </div>
  `;
}

/**
 * Records the initial text as the browser has normalized it, so that an edit can be detected.
 * @param {HTMLInputElement | null} element
 */
function recordInitial(element) {
  if (element) element.dataset.initial = element.value;
}

/** The text that the browser's pickers can show. They show nothing for other text. */
const PICKER_FORMATS = {
  date: /^\d{4}-\d\d-\d\d$/,
  time: /^\d\d:\d\d(:\d\d(\.\d{1,3})?)?$/,
  "datetime-local": /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d(:\d\d(\.\d{1,3})?)?$/,
};

/** @param {Props<{ entry: FormEntry }>} props */
function Input({ entry, describedBy }) {
  const { id, field } = entry;
  const initial = toText(field, entry.value);
  // The key replaces the element if the initial text changes.
  const common = { id, key: initial, ref: recordInitial, "aria-describedby": describedBy };
  if (field.choices) {
    const blank = !initial || field.nullable ? [""] : [];
    const blankLabel = entry.optional || field.nullable ? "" : "choose";
    return html`
      <select ...${common}>
        ${[...new Set([...blank, ...field.choices, initial])].map(
          (json) =>
            html`<option key=${json} value=${json} selected=${json === initial}>${json ? choiceLabel(field, json) : blankLabel}</option>`,
        )}
      </select>
    `;
  }
  const isUntyped = field.kind === "json" && !field.schema.type;
  const text = {
    ...common,
    spellcheck: false,
    autocomplete: "off",
    placeholder: entry.placeholder ?? (isUntyped ? "text or JSON" : undefined),
    defaultValue: initial,
  };
  // An <input> would strip the line breaks.
  const hasLines = field.kind === "lines" || /[\r\n]/.test(initial);
  if (hasLines || (field.kind === "json" && !isUntyped)) {
    return html`<textarea ...${text} rows=${hasLines ? 4 : 2}></textarea>`;
  }
  const picker = PICKER_FORMATS[field.type];
  const type = picker && (!initial || picker.test(initial)) ? field.type : "text";
  return html`
    <input
      ...${text}
      type=${type}
      inputmode=${field.kind === "number" ? "decimal" : null}
      step=${type === "time" || type === "datetime-local" ? "1" : null}
    />
  `;
}
