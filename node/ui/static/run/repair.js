// Reruns a step with different arguments, or provides its result manually.

import { postIdempotent } from "../api.js";
import { confirmAction } from "../dialog.js";
import { useForm } from "../form/fields.js";
import { fieldForSchema, resultEntry, takesFiles } from "../form/schema.js";
import { userName } from "../format.js";
import { useCurrent } from "../live.js";
import { plainJSON, toJSON } from "../plain-json.js";
import { pretty } from "../values.js";
import { html, useLayoutEffect, useRef, useState } from "../view.js";
import { confirmRerun } from "./confirm-rerun.js";

/**
 * Describes the repair that a user made in an attempt.
 * @param {API["ShortAttempt"]} attempt
 */
export function repairText({ repair, by }) {
  if (!repair) return "";
  // In the API, handedIn means that the result was provided manually.
  const label = repair.handedIn
    ? "Result provided"
    : repair.before
      ? `Arguments changed from ${repair.before}`
      : repair.arguments
        ? "Arguments added"
        : "Repaired";
  return `${label}${by ? ` by ${userName(by)}` : ""}${repair.note ? `: ${repair.note}` : ""}`;
}

/** @typedef {import("../form/schema.js").FormEntry} FormEntry */

/**
 * Returns an argument as JSON data, or undefined if JSON would change one of its types, or if it may
 * contain a redacted secret.
 * @param {API["Value"]} argument
 * @param {import("../form/schema.js").Field} declared the field for its annotation
 */
function editableValue(argument, declared) {
  const encoded = toJSON(argument.data ?? null);
  const losesTypes = declared.kind === "json" && /\{"type":"(?!dict")/.test(encoded);
  return losesTypes || encoded.includes("***")
    ? undefined
    : plainJSON(argument, takesFiles(declared));
}

/**
 * Returns an entry for each argument of a step, named by its position. An unchanged one is omitted.
 * @param {API["Step"]} doc
 * @param {{ repair?: API["ShortAttempt"]["repair"] }[]} attempts
 * @returns {FormEntry[]}
 */
function argumentEntries(doc, attempts) {
  const parameters = doc.types?.parameters ?? [];
  return doc.arguments.map((argument, i) => {
    const position = i + 1;
    const name = doc.parameters?.[i];
    const repair = attempts.find((a) => a.repair?.arguments?.includes(position))?.repair;
    // Use the original type, because an earlier repair may have changed it by mistake.
    const wasString = repair ? repair.texts?.includes(position) : typeof argument.data === "string";
    const declared = fieldForSchema(parameters.find((p) => p.name === name)?.schema, {});
    const isTyped = declared.kind !== "json";
    const inferred = wasString
      ? { ...fieldForSchema({ type: "string" }), inferred: true }
      : fieldForSchema();
    const current =
      argument.type === "blob" ? "a large value" : pretty(argument.data, argument.references);
    return {
      id: `repair-${position}`,
      name: String(position),
      label: name ?? `Argument ${position}`,
      field: isTyped ? declared : inferred,
      optional: true,
      value: editableValue(argument, declared),
      // Resend earlier manual values, because a repair drops the arguments that a failed repair added.
      isDefault: !repair,
      placeholder: current.replace(/\s+/g, " ").slice(0, 200),
    };
  });
}

/** mode is "arguments" or "result". path is the path of the run's steps. */
export function RepairDialog({ workspace, run, path, step, mode, onClose }) {
  const dialog = useRef(null);
  // The types are those of the current code, so a cached document may be outdated.
  const { value: doc, problem } = useCurrent(`${path}/${step.number}`, 3_600_000);
  useLayoutEffect(() => dialog.current.showModal(), []);
  const close = () => dialog.current?.close();
  return html`
    <dialog class="card repair" ref=${dialog} aria-labelledby="repair-title" onclose=${onClose}>
      <h2 id="repair-title">${mode === "result" ? "Provide the result" : "Change arguments"}</h2>
      <p class="muted">Step ${step.number}: ${step.call}</p>
      ${
        doc
          ? html`
            <${RepairForm}
              workspace=${workspace}
              run=${run}
              step=${step}
              doc=${doc}
              mode=${mode}
              close=${close}
            />
          `
          : html`
            <p class=${problem ? "problem" : "muted"}>${problem || "Loading…"}</p>
            <p class="buttons"><button onClick=${close}>Close</button></p>
          `
      }
    </dialog>
  `;
}

/** @param {Props<{ doc: API["Step"] }>} props */
function RepairForm({ workspace, run, step, doc, mode, close }) {
  const [note, setNote] = useState("");
  const form = useForm(
    mode === "result"
      ? [{ ...resultEntry(doc), id: "repair-result" }]
      : argumentEntries(doc, step.attempts),
    { workspace },
  );
  useLayoutEffect(() => form.ref.current.querySelector("input, select, textarea").focus(), []);
  const repair = async (values) => {
    if (Object.keys(values).length === 0) throw new Error("Change at least one argument");
    const request = (repeat) =>
      postIdempotent("/api/repair_step", {
        workspaceId: workspace,
        stepId: `${run}:${step.number}`,
        note,
        repeat,
        ...(mode === "result" ? { result: values.result } : { arguments: values }),
      });
    if (!(await confirmRerun(workspace, run, 1))) return;
    const response = await request(false).catch(async (error) => {
      if (error.code !== "would_repeat") throw error;
      const details = `${error.message.replace(/^t/, "T")}.`;
      return (await confirmAction("Repair", "Repair the step anyway?", details)) && request(true);
    });
    if (response) close();
  };
  return html`
    <form ref=${form.ref} novalidate onSubmit=${form.submitWith(repair)}>
      ${form.fields}
      <div class="field">
        <label for="repair-note">Reason</label>
        <input
          id="repair-note"
          type="text"
          maxlength="500"
          value=${note}
          onInput=${(event) => setNote(event.target.value)}
        />
      </div>
      <p class="muted">
        ${mode === "arguments" && "Only the arguments that you change are replaced. "}
        ${!step.finished && "The current attempt will be stopped. "}
        ${mode === "result" && step.number === 1 ? "This ends the run: the rest of the workflow does not run." : "A failed workflow resumes afterward."}
      </p>
      <p class="problem" role="alert">${form.problem}</p>
      <p class="buttons">
        <button class="primary" disabled=${form.busy}>
          ${mode === "result" ? "Submit the result" : "Run the step"}
        </button>
        <button type="button" onClick=${close}>Close</button>
      </p>
    </form>
  `;
}
