// The workspace's open questions, each with a form for the answer.

import { postIdempotent, topic, withQuery } from "../api.js";
import { now } from "../connection.js";
import { Field, encode, fieldForSchema, resolveRef, toInputValue } from "../fields.js";
import { focusContainer } from "../focus.js";
import { count, duration, timestamp } from "../format.js";
import { useLive } from "../live.js";
import { Markdown } from "../markdown.js";
import { PageHeader } from "../page-header.js";
import { useDeniedReason } from "../permissions.js";
import { href } from "../router.js";
import { Attachments } from "../run/preview.js";
import { undoable } from "../toasts.js";
import { inlineValue } from "../values.js";
import { html, useMemo, useRef, useState } from "../view.js";

const PAGE_SIZE = 100;
const MAX_LISTED = 10_000; // by the node

export function Questions({ workspace }) {
  const [limit, setLimit] = useState(PAGE_SIZE);
  const list = useLive(withQuery(topic("workspaces", workspace, "inputs"), { limit }), 1500);
  const { omitted, problem, refresh } = list;
  const last = useRef(null); // keeps unsent answers while a longer list loads
  const value = (last.current = list.value ?? last.current);
  const waiting = useLive(
    withQuery("/api/runs", { workspaceId: workspace, status: "waiting", limit: 500 }),
    5000,
  ).value;
  const open = Object.entries(value ?? {}).sort(
    ([a, x], [b, y]) => x.createdAt - y.createdAt || a.localeCompare(b),
  );
  return html`
    <div class="page">
      <${PageHeader} />
      ${problem && html`<p class="problem">${problem}</p>`}
      ${value && open.length === 0 && html`<p class="muted">No runs are waiting for an answer.</p>`}
      ${
        omitted > 0 &&
        html`
          <p class="muted">
            Showing ${open.length} of ${count(open.length + omitted, "question")}. The others are on the pages of the${" "}
            <a class="inline" href=${href("runs", [], { q: "waiting" })}>waiting runs</a>.${" "}
            ${limit < MAX_LISTED && html`<button onClick=${() => setLimit(limit * 10)}>Show more</button>`}
          </p>
        `
      }
      ${open.map(
        ([id, { runId }]) => html`
          <${Question}
            key=${id}
            id=${id}
            run=${waiting?.runs.find((r) => r.runId === runId) ?? { runId }}
            done=${refresh}
          />
        `,
      )}
    </div>
  `;
}

/**
 * Returns the fields of an answer: one per property of an object, or a single unnamed field.
 * @param {API["Input"]} doc
 */
function answerFields(doc, id) {
  const schema = doc.schema === null ? undefined : JSON.parse(doc.schema);
  const s = resolveRef(schema, schema);
  const field = (name, property, value) => {
    const spec = fieldForSchema(property, schema);
    return {
      name,
      field: spec,
      id: `${id}-${name || "answer"}`,
      initial: toInputValue(spec, value ?? property?.default),
      label: property?.title ?? name,
      help: property?.description,
      optional: Boolean(name) && !s.required?.includes(name),
    };
  };
  if (s?.type === "object" && s.properties) {
    const fields = Object.entries(s.properties).map(([name, property]) =>
      field(name, property, doc.initial?.[name]),
    );
    if (fields.every((f) => f.field.kind !== "json")) return fields;
  }
  return [field("", schema, doc.initial ?? undefined)];
}

/** Returns an answer as JSON. */
function encodeAnswer(fields, elements) {
  if (!fields[0].name) {
    return encode(fields[0].field, elements[fields[0].id].value, fields[0].initial);
  }
  const parts = [];
  for (const f of fields) {
    const text = elements[f.id].value;
    if (text !== "" || !f.optional) {
      parts.push(`${JSON.stringify(f.name)}:${encode(f.field, text, f.initial)}`);
    }
  }
  return `{${parts.join(",")}}`;
}

/** A question and its form. done is called once it has been answered. */
export function Question({ id, run, done }) {
  const { value: doc } = useLive(topic("inputs", id), 60_000);
  const form = useRef(null);
  const [problem, setProblem] = useState("");
  const [busy, setBusy] = useState(false);
  const denied = useDeniedReason("submit");
  const fields = useMemo(() => doc && answerFields(doc, id), [doc]);
  if (!doc) return null;
  const respondWith = async (endpoint, text, description) => {
    setProblem("");
    focusContainer(form.current.closest(".outcome-area, main"));
    setBusy(true);
    const toast = `${doc.title ?? run.target ?? id}: ${description}`;
    const sent = await undoable(toast, () =>
      postIdempotent(
        `/api/${endpoint}`,
        `{"inputId":${JSON.stringify(id)}${text === undefined ? "" : `,"value":${text}`}}`,
      ),
    );
    if (sent) done();
    else setBusy(false);
  };
  const onSubmit = (event) => {
    event.preventDefault();
    let text;
    try {
      text = encodeAnswer(fields, form.current.elements);
    } catch (error) {
      setProblem(error.message);
      return;
    }
    respondWith("respond_input", text, "sending your answer");
  };
  const [respondLabel, dismissLabel] = doc.actions ?? ["Answer", "Dismiss"];
  const isBoolean = fields.length === 1 && !fields[0].name && fields[0].field.kind === "switch";
  return html`
    <form ref=${form} class="card question" data-input=${id} onSubmit=${onSubmit}>
      <div>
        ${doc.title && html`<h2>${doc.title}</h2>`}
        <${Markdown}
          text=${doc.template.replace(/\{{1,3}(\w+)\}{1,3}/g, (match, name) =>
            name in doc.placeholders ? inlineValue(doc.placeholders[name]) : match,
          )}
        />
        ${
          !isBoolean &&
          fields.map(
            (f) => html`
              <div class="field" key=${f.id}>
                ${
                  f.label
                    ? html`
                      <label for=${f.id}>
                        ${f.label}
                        ${f.optional && html`<span class="muted"> (optional)</span>`}
                      </label>
                    `
                    : html`<label for=${f.id} class="muted">Answer</label>`
                }
                <${Field} id=${f.id} field=${f.field} initial=${f.initial} />
                ${f.help && html`<small class="muted">${f.help}</small>`}
              </div>
            `,
          )
        }
        <p class="metadata">
          ${
            isBoolean
              ? html`
                <button
                  type="button"
                  class="primary"
                  disabled=${busy || denied !== ""}
                  title=${denied}
                  onClick=${() => respondWith("respond_input", "true", "answering Yes")}
                >
                  Yes
                </button>
                <button
                  type="button"
                  disabled=${busy || denied !== ""}
                  title=${denied}
                  onClick=${() => respondWith("respond_input", "false", "answering No")}
                >
                  No
                </button>
              `
              : html`
                <button class="primary" disabled=${busy || denied !== ""} title=${denied}>
                  ${respondLabel}
                </button>
              `
          }
          <button
            type="button"
            class="dismiss"
            disabled=${busy || denied !== ""}
            title=${denied || "Closes the question without an answer, which raises InputDismissed in the run"}
            onClick=${() => respondWith("dismiss_input", undefined, doc.actions ? `answering “${dismissLabel}”` : "dismissing the question")}
          >
            ${dismissLabel}
          </button>
        </p>
        <p class="problem" role="alert">${problem}</p>
        ${denied && html`<p class="muted">${denied}</p>`}
        <p class="metadata muted asked">
          <a href=${href("run", [run.runId])}>
            ${run.target ? `${run.target}(${run.arguments ?? ""})` : run.runId}
          </a>
          <span title=${timestamp(doc.createdAt)}>
            asked ${duration(now.value - doc.createdAt)} ago
          </span>
          ${Object.entries(doc.requires).map(
            ([name, values]) => html`<span key=${name}>${name}: ${values.join(", ")}</span>`,
          )}
        </p>
      </div>
      ${doc.files && html`<${Attachments} assets=${doc.files} />`}
      ${
        doc.fileCount > doc.files?.length &&
        html`<p class="muted">Previews cover the latest ${doc.files.length} of ${doc.fileCount} assets. The run's Files tab has them all.</p>`
      }
    </form>
  `;
}
