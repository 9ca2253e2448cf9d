// The form of a workflow at the desk.

import { insist, parse } from "../api.js";
import { Field, typed } from "../fields.js";
import { html, signal, useMemo, useRef, useState } from "../view.js";
import { asked, go } from "./router.js";
import { Uploads } from "./uploads.js";
import { fieldOf, hintsOf, plainly, read, title } from "./text.js";

/** What a field begins with: the default of its parameter. */
function startOf(field, text) {
  const value = text === null ? null : parse(text);
  if (value === null) return "";
  if (field.kind === "lines" && Array.isArray(value)) {
    return value.map((item) => item?.text ?? item).join("\n");
  }
  return field.free && typeof value === "string" ? value : typed(field, value);
}

function Input({ f: { id, field, start, optional }, ...rest }) {
  const describedby = `${id}-hint ${id}-problem`;
  if (field.kind === "files") {
    return html`<${Uploads} id=${id} field=${field} describedby=${describedby} ...${rest} />`;
  }
  if (field.kind === "lines") {
    return html`
      <textarea id=${id} rows="4" aria-describedby=${describedby} defaultValue=${start}></textarea>
    `;
  }
  const shown =
    field.kind === "decimal" ? { kind: "number" } : field.free ? { kind: "text" } : field;
  return html`
    <${Field}
      id=${id}
      field=${shown}
      start=${start}
      empty=${optional && !start ? "" : undefined}
      describedby=${describedby}
    />
  `;
}

/** The JSON text of a field; undefined if the default counts. It throws a sentence. */
function valueOf({ id, field, start, optional, chosen }) {
  if (field.kind === "files") {
    const failed = chosen.value.filter((upload) => !upload.asset.value);
    if (failed.some((upload) => !upload.retryable)) {
      throw new Error("Remove the file that has a problem, or choose another one.");
    }
    if (failed.length > 0) throw new Error("A file has not arrived. Press Start to send it again.");
    const files = chosen.value.map((upload) => ({ asset: upload.asset.value }));
    if (files.length > 0) return JSON.stringify(field.many ? files : files[0]);
  } else {
    const { value, validity } = document.getElementById(id);
    if (validity.badInput) throw new Error("This is not complete.");
    if (value.trim() !== "") {
      return value === start && field.kind !== "choice" ? undefined : read(field, value, start);
    } // a choice is shown with the run
    if (start !== "" && !field.nullable) {
      // the default was removed
      if (field.kind === "lines" || field.type === "text") return read(field, "");
      throw new Error("Fill this in.");
    }
  }
  if (optional && start === "") return undefined;
  if (field.nullable) return "null";
  throw new Error(
    field.kind === "files"
      ? "Choose a file."
      : field.kind === "choice" || field.kind === "switch"
        ? "Choose one."
        : "Fill this in.",
  );
}

/** help has the sentences of the docstring by parameter, and shown(run) is the address of a run. */
export function Form({ flow: { workspaceId, module, target, parameters }, help, shown }) {
  const [problems, setProblems] = useState({});
  const [busy, setBusy] = useState("");
  const uploads = useRef(new Map()).current; // they outlast a change of the workflow
  const fields = useMemo(
    () =>
      parameters.map((p) => {
        const field = fieldOf(p.schema);
        if (!uploads.has(p.name)) uploads.set(p.name, signal([]));
        return {
          name: p.name,
          id: `field-${p.name}`,
          field,
          start: field.kind === "files" ? "" : startOf(field, p.default),
          optional: p.default !== null || p.optional,
          chosen: uploads.get(p.name),
        };
      }),
    [parameters],
  );
  const say = (name, text) => setProblems((old) => ({ ...old, [name]: text }));
  const refuse = (wrong) => {
    setProblems(wrong);
    document.getElementById(fields.find((f) => Object.hasOwn(wrong, f.name))?.id)?.focus();
  };
  const start = async () => {
    setBusy("It starts as soon as the files have arrived. Leave this page open.");
    const all = fields.flatMap((f) => f.chosen.value);
    for (const upload of all) if (upload.problem.value && upload.retryable) upload.begin();
    await Promise.all(all.map((upload) => upload.done));
    setBusy("Starting…");
    const values = [];
    const wrong = {};
    for (const f of fields) {
      try {
        const text = valueOf(f);
        if (text !== undefined) values.push(`${JSON.stringify(f.name)}:${text}`);
      } catch (error) {
        wrong[f.name] = error.message;
      }
    }
    refuse(wrong);
    if (Object.keys(wrong).length > 0) return;
    const { runId } = await insist(
      asked("/api/desk/start"),
      `${JSON.stringify({ workspaceId, module, target }).slice(0, -1)},"values":{${values.join()}}}`,
    );
    go(shown(runId));
  };
  const send = (event) => {
    event.preventDefault();
    start()
      .catch((error) => {
        const about = fields.find((f) => error.details?.[`namedArguments.${f.name}`]);
        refuse({ [about?.name ?? ""]: plainly(error) });
      })
      .finally(() => setBusy(""));
  };
  const problem = (name) => Object.hasOwn(problems, name) && problems[name];
  return html`
    <form onSubmit=${send} novalidate>
      ${fields.map(
        (f) => html`
          <div
            class="field"
            key=${f.name}
            onInput=${() => f.field.kind !== "files" && say(f.name, "")}
          >
            <label for=${f.id}>
              ${title(f.name)}${" "}
              ${
                (f.optional || f.field.nullable) &&
                !f.start &&
                html`<span class="quiet">(optional)</span>`
              }
            </label>
            <p class="hint" id=${`${f.id}-hint`}>
              ${[help.get(f.name), f.field.schema.description]
                .filter(Boolean)
                .map((text) => (/[.!?]$/.test(text) ? text : `${text}.`))
                .map((text) => text.charAt(0).toUpperCase() + text.slice(1))
                .join(" ")}${" "}
              ${hintsOf(f.field)}
            </p>
            <${Input}
              f=${f}
              workspace=${workspaceId}
              chosen=${f.chosen}
              say=${(text) => say(f.name, text)}
            />
            <p class="problem" id=${`${f.id}-problem`} role="alert">${problem(f.name)}</p>
          </div>
        `,
      )}
      <p class="problem" role="alert">${problem("")}</p>
      <p class="beside-it">
        <button class="primary" disabled=${busy !== ""}>Start</button>
        <span class="quiet" role="status">${busy}</span>
      </p>
    </form>
  `;
}
