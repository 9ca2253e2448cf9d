// The desk's workflow form.

import { parse, postIdempotent } from "../api.js";
import { Field, toInputValue } from "../fields.js";
import { withCodeSpans } from "../markdown.js";
import { ObjectField, objectMembers, readObject } from "../object-field.js";
import { html, signal, useMemo, useRef, useState } from "../view.js";
import { apiPath, navigate } from "./router.js";
import { encodeInput, toField, friendlyError, fieldHints, title } from "./text.js";
import { Uploads } from "./uploads.js";

/** Returns a field's initial text, from its parameter's default. */
function initialText(field, text) {
  const value = text === null ? null : parse(text);
  if (value === null) return "";
  if (field.kind === "lines" && Array.isArray(value)) {
    return value.map((item) => item?.text ?? item).join("\n");
  }
  return field.freeForm && typeof value === "string" ? value : toInputValue(field, value);
}

function Input({ f: { id, name, field, members, initial, optional }, ...rest }) {
  const describedBy = `${id}-hint ${id}-problem`;
  if (members) {
    return html`<${ObjectField} id=${id} name=${name} members=${members} label=${title} describedBy=${describedBy} />`;
  }
  if (field.kind === "files") {
    return html`<${Uploads} id=${id} field=${field} describedBy=${describedBy} ...${rest} />`;
  }
  if (field.kind === "lines") {
    return html`
      <textarea
        id=${id}
        rows="4"
        aria-describedby=${describedBy}
        defaultValue=${initial}
      ></textarea>
    `;
  }
  const inputField =
    field.kind === "decimal" ? { kind: "number" } : field.freeForm ? { kind: "text" } : field;
  return html`
    <${Field}
      id=${id}
      field=${inputField}
      initial=${initial}
      fallback=${optional && !initial ? "" : undefined}
      describedBy=${describedBy}
    />
  `;
}

/**
 * Returns a field's value as JSON, or undefined to use the default. Throws a user-facing error if
 * the value is invalid.
 */
function readFieldValue({ id, field, members, initial, optional, selection }) {
  if (members) return readObject({ members, optional, field }, id);
  if (field.kind === "files") {
    const failed = selection.value.filter((upload) => !upload.asset.value);
    if (failed.some((upload) => !upload.retryable)) {
      throw new Error("Remove the file that has a problem, or choose another one.");
    }
    if (failed.length > 0) throw new Error("A file was not uploaded. Press Start to try again.");
    const files = selection.value.map((upload) => ({ asset: upload.asset.value }));
    if (files.length > 0) return JSON.stringify(field.multiple ? files : files[0]);
  } else {
    const { value, validity } = /** @type {HTMLInputElement} */ (document.getElementById(id));
    if (validity.badInput) throw new Error("This value is incomplete.");
    // Choices are always sent, so that the run displays them.
    if (value.trim() !== "") {
      return value === initial && field.kind !== "choice"
        ? undefined
        : encodeInput(field, value, initial);
    }
    // The user cleared the default.
    if (initial !== "" && !field.nullable) {
      if (field.kind === "lines" || field.type === "text") return encodeInput(field, "");
      throw new Error("Fill this in.");
    }
  }
  if (optional && initial === "") return undefined;
  if (field.nullable) return "null";
  throw new Error(
    field.kind === "files"
      ? "Choose a file."
      : field.kind === "choice" || field.kind === "switch"
        ? "Choose one."
        : "Fill this in.",
  );
}

/**
 * help maps parameter names to their docstring text. runURL(id) returns the URL of a run.
 * @param {Props<{ workflow: API["DeskWorkflow"] }>} props
 */
export function Form({ workflow: { workspaceId, module, target, parameters }, help, runURL }) {
  const [fieldErrors, setFieldErrors] = useState({});
  const [busyMessage, setBusyMessage] = useState("");
  const uploadsByName = useRef(new Map()).current; // uploads survive a change to the workflow
  const fields = useMemo(
    () =>
      parameters.map((p) => {
        const field = toField(p.schema);
        if (!uploadsByName.has(p.name)) uploadsByName.set(p.name, signal([]));
        return {
          name: p.name,
          id: `field-${p.name}`,
          field,
          members: objectMembers(p.schema),
          initial: field.kind === "files" ? "" : initialText(field, p.default),
          optional: p.default !== null || p.optional,
          selection: uploadsByName.get(p.name),
        };
      }),
    [parameters],
  );
  const setError = (name, text) => setFieldErrors((old) => ({ ...old, [name]: text }));
  const showErrors = (errors, inputId) => {
    setFieldErrors(errors);
    document
      .getElementById(inputId ?? fields.find((f) => Object.hasOwn(errors, f.name))?.id)
      ?.focus();
  };
  const startRun = async () => {
    setBusyMessage("The run will start once the files are uploaded. Keep this page open.");
    const allUploads = fields.flatMap((f) => f.selection.value);
    for (const upload of allUploads) if (upload.problem.value && upload.retryable) upload.enqueue();
    await Promise.all(allUploads.map((upload) => upload.done));
    setBusyMessage("Starting…");
    const values = [];
    const errors = {};
    let firstInvalid; // the ID of an input
    for (const f of fields) {
      try {
        const text = readFieldValue(f);
        if (text !== undefined) values.push(`${JSON.stringify(f.name)}:${text}`);
      } catch (error) {
        errors[f.name] = error.message;
        firstInvalid ??= error.inputId ?? f.id;
      }
    }
    showErrors(errors, firstInvalid);
    if (Object.keys(errors).length > 0) return;
    const { runId } = await postIdempotent(
      apiPath("/api/desk/start"),
      `${JSON.stringify({ workspaceId, module, target }).slice(0, -1)},"values":{${values.join()}}}`,
    );
    navigate(runURL(runId));
  };
  const onSubmit = (event) => {
    event.preventDefault();
    startRun()
      .catch((error) => {
        const invalidField = fields.find((f) => error.details?.[`namedArguments.${f.name}`]);
        showErrors({ [invalidField?.name ?? ""]: friendlyError(error) });
      })
      .finally(() => setBusyMessage(""));
  };
  const errorFor = (name) => Object.hasOwn(fieldErrors, name) && fieldErrors[name];
  return html`
    <form onSubmit=${onSubmit} novalidate>
      ${fields.map(
        (f) => html`
          <div
            class="field"
            key=${f.name}
            onInput=${() => f.field.kind !== "files" && setError(f.name, "")}
          >
            <label for=${f.id}>
              ${title(f.name)}${" "}
              ${
                (f.optional || f.field.nullable) &&
                !f.initial &&
                html`<span class="muted">(optional)</span>`
              }
            </label>
            <p class="hint" id=${`${f.id}-hint`}>
              ${withCodeSpans(
                [help.get(f.name), f.field.schema.description]
                  .filter(Boolean)
                  .map((text) => (/[.!?]$/.test(text) ? text : `${text}.`))
                  .map((text) => text.charAt(0).toUpperCase() + text.slice(1))
                  .join(" "),
              )}${" "}
              ${!f.members && fieldHints(f.field)}
            </p>
            <${Input}
              f=${f}
              workspace=${workspaceId}
              selection=${f.selection}
              setError=${(text) => setError(f.name, text)}
            />
            <p class="problem" id=${`${f.id}-problem`} role="alert">${errorFor(f.name)}</p>
          </div>
        `,
      )}
      <p class="problem" role="alert">${errorFor("")}</p>
      <p class="inline-row">
        <button class="primary" disabled=${busyMessage !== ""}>Start</button>
        <span class="muted" role="status">${busyMessage}</span>
      </p>
    </form>
  `;
}
