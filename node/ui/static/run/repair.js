// Reruns a step with different arguments, or provides its result manually.

import { ExactNumber, errorMessage, postIdempotent } from "../api.js";
import { confirmAction } from "../dialog.js";
import { userName } from "../format.js";
import { pretty } from "../values.js";
import { html, useLayoutEffect, useRef, useState } from "../view.js";
import { confirmRerun } from "./confirm-rerun.js";
import { useDetails } from "./details.js";

/**
 * Describes the repair that a user made in an attempt.
 * @param {API["ShortAttempt"]} attempt
 */
export function repairText({ repair, by }) {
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

/**
 * Converts input to JSON. Input that is not JSON becomes a string, unless it looks like malformed
 * JSON, which is rejected.
 */
function encodeInput(label, text, wasString) {
  if (wasString) return JSON.stringify(text);
  try {
    JSON.parse(text);
  } catch {
    if (!/^\s*[[{"]/.test(text)) return JSON.stringify(text);
    throw new Error(
      `${label} is not valid JSON. Strings and keys need double quotes: {"a": ["b", 1]}`,
    );
  }
  return text;
}

/** Serializes encoded data as JSON, or returns undefined if JSON cannot represent it. */
function toJSON(data) {
  if (data instanceof ExactNumber) return data.text;
  if (data === null || typeof data !== "object") return JSON.stringify(data);
  const isList = Array.isArray(data);
  const items = isList
    ? data
    : data.type === "dict"
      ? data.items
      : "type" in data
        ? undefined
        : Object.entries(data).flat();
  const parts = items?.map(toJSON);
  if (
    !parts ||
    parts.includes(undefined) ||
    (!isList && items.some((key, i) => i % 2 === 0 && typeof key !== "string"))
  ) {
    return undefined;
  }
  return isList
    ? `[${parts.join(", ")}]`
    : `{${parts.flatMap((part, i) => (i % 2 ? [] : `${part}: ${parts[i + 1]}`)).join(", ")}}`;
}

/**
 * Returns the initial text of an argument's field. It is empty if one line cannot hold the value
 * exactly, or if the value may contain a redacted secret.
 */
function initialText(v, wasString) {
  const text = v.type === "blob" ? "" : wasString && isString(v) ? v.data : (toJSON(v.data) ?? "");
  return /[\r\n]|\*\*\*/.test(text) ? "" : text;
}

const isString = (v) => typeof v.data === "string";
const placeholderFor = (v) =>
  v.type === "blob"
    ? "a large value"
    : isString(v)
      ? v.data
      : pretty(v.data, v.references).replace(/\s+/g, " ");

/** mode is "arguments" or "result". path is the path of the run's steps. */
export function RepairDialog({ workspace, run, path, step, mode, onClose }) {
  const dialog = useRef(null);
  const { doc, problem } = useDetails(path, step);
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
            <p class=${problem ? "problem" : "muted"}>${problem ?? "Loading…"}</p>
            <p class="buttons"><button onClick=${close}>Close</button></p>
          `
      }
    </dialog>
  `;
}

/** @param {Props<{ doc: API["Step"] }>} props */
function RepairForm({ workspace, run, step, doc, mode, close }) {
  const [edits, setEdits] = useState({});
  const [note, setNote] = useState("");
  const [problem, setProblem] = useState("");
  const [busy, setBusy] = useState(false);
  const form = useRef(null);
  useLayoutEffect(() => form.current.querySelector("input").focus(), []);
  const firstRepair = (position) =>
    step.attempts.find((a) => a.repair?.arguments?.includes(position))?.repair;
  // Use the original type, because an earlier repair may have changed it by mistake.
  const wasString = (position) =>
    firstRepair(position)
      ? firstRepair(position).texts?.includes(position)
      : isString(doc.arguments[position - 1]);
  const initial =
    mode === "arguments"
      ? Object.fromEntries(doc.arguments.map((v, i) => [i + 1, initialText(v, wasString(i + 1))]))
      : {};
  const values = { ...initial, ...edits };
  // Resend earlier manual values, because a repair drops the arguments that a failed repair added.
  const filled = Object.entries(values).filter(
    ([key, text]) => text !== "" && (text !== initial[key] || firstRepair(Number(key))),
  );
  const onSubmit = async (event) => {
    event.preventDefault();
    const change = () =>
      mode === "result"
        ? { result: encodeInput("The result", edits.result ?? "") }
        : {
            arguments: Object.fromEntries(
              filled.map(([position, text]) => [
                position,
                encodeInput(`Argument ${position}`, text, wasString(Number(position))),
              ]),
            ),
          };
    const request = async (repeat) =>
      postIdempotent("/api/repair_step", {
        workspaceId: workspace,
        stepId: `${run}:${step.number}`,
        note,
        repeat,
        ...change(),
      });
    if (!(await confirmRerun(workspace, run, 1))) return;
    setBusy(true);
    try {
      const response = await request(false).catch(async (error) => {
        if (error.code !== "would_repeat") throw error;
        const details = `${error.message.replace(/^t/, "T")}.`;
        return (await confirmAction("Repair", "Repair the step anyway?", details)) && request(true);
      });
      if (response) close();
    } catch (error) {
      setProblem(errorMessage(error));
    }
    setBusy(false);
  };
  const field = (key, label, placeholder) => html`
    <div class="field" key=${key}>
      <label for=${`repair-${key}`}>${label}</label>
      <input
        id=${`repair-${key}`}
        type="text"
        placeholder=${placeholder}
        value=${values[key] ?? ""}
        onInput=${(event) => setEdits({ ...edits, [key]: event.target.value })}
      />
    </div>
  `;
  return html`
    <form ref=${form} onSubmit=${onSubmit}>
      ${
        mode === "result"
          ? field("result", "Result", 'text, a number or JSON: {"paid": true}')
          : doc.arguments.map((v, i) =>
              field(i + 1, `Argument ${i + 1}`, placeholderFor(v).slice(0, 200)),
            )
      }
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
        ${!step.finished && "The current attempt will be stopped. "}A failed workflow resumes
        afterward.
      </p>
      <p class="problem" role="alert">${problem}</p>
      <p class="buttons">
        <button class="primary" disabled=${busy || filled.length === 0}>
          ${mode === "result" ? "Submit the result" : "Run the step"}
        </button>
        <button type="button" onClick=${close}>Close</button>
      </p>
    </form>
  `;
}
