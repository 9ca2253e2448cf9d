// What runs ask people: the open questions of the workspace, each with a form to answer.

import { insist, topic } from "../api.js";
import { now } from "../connection.js";
import { Field, encode, kindOf, resolve, typed } from "../fields.js";
import { later } from "../toasts.js";
import { useLive } from "../live.js";
import { Markdown } from "../markdown.js";
import { useLack } from "../permissions.js";
import { href } from "../router.js";
import { Beside } from "../run/preview.js";
import { clock, duration } from "../format.js";
import { shown } from "../values.js";
import { html, useMemo, useRef, useState } from "../view.js";

export function Questions({ workspace }) {
  const { value, problem, refresh } = useLive(topic("workspaces", workspace, "inputs"), 1500);
  const waiting = useLive(
    `/api/runs?${new URLSearchParams({ workspaceId: workspace, status: "waiting", limit: 500 })}`,
    5000,
  ).value;
  const open = Object.entries(value ?? {}).sort(
    ([a, x], [b, y]) => x.createdAt - y.createdAt || a.localeCompare(b),
  );
  return html`
    <div class="page">
      <h1>Questions</h1>
      ${problem && html`<p class="problem">${problem}</p>`}
      ${value && open.length === 0 && html`<p class="quiet">No run waits for an answer.</p>`}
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

/** The fields for an answer: those of an object, or a single one without a name. */
function fieldsOf(doc, id) {
  const schema = doc.schema === null ? undefined : JSON.parse(doc.schema);
  const s = resolve(schema, schema);
  const field = (name, one, initial) => {
    const kind = kindOf(one, schema);
    return {
      name,
      field: kind,
      id: `${id}-${name || "answer"}`,
      start: typed(kind, initial ?? one?.default),
      label: one?.title ?? name,
      about: one?.description,
      optional: Boolean(name) && !s.required?.includes(name),
    };
  };
  if (s?.type === "object" && s.properties) {
    const fields = Object.entries(s.properties).map(([name, one]) =>
      field(name, one, doc.initial?.[name]),
    );
    if (fields.every((f) => f.field.kind !== "json")) return fields;
  }
  return [field("", schema, doc.initial ?? undefined)];
}

/** The JSON text of an answer. */
function answer(fields, elements) {
  if (!fields[0].name) {
    return encode(fields[0].field, elements[fields[0].id].value, fields[0].start);
  }
  const parts = [];
  for (const f of fields) {
    const text = elements[f.id].value;
    if (text !== "" || !f.optional) {
      parts.push(`${JSON.stringify(f.name)}:${encode(f.field, text, f.start)}`);
    }
  }
  return `{${parts.join(",")}}`;
}

/** One question with its form; done is called when it has been answered. */
export function Question({ id, run, done }) {
  const { value: doc } = useLive(topic("inputs", id), 60_000);
  const form = useRef(null);
  const [problem, setProblem] = useState("");
  const [busy, setBusy] = useState(false);
  const lack = useLack("submit");
  const fields = useMemo(() => doc && fieldsOf(doc, id), [doc]);
  if (!doc) return null;
  const end = async (how, text, said) => {
    setProblem("");
    setBusy(true);
    const what = `${doc.title ?? run.target ?? id}: ${said}`;
    const sent = await later(what, () =>
      insist(
        `/api/${how}`,
        `{"inputId":${JSON.stringify(id)}${text === undefined ? "" : `,"value":${text}`}}`,
      ),
    );
    if (sent) done();
    else setBusy(false);
  };
  const send = (event) => {
    event.preventDefault();
    let text;
    try {
      text = answer(fields, form.current.elements);
    } catch (error) {
      setProblem(error.message);
      return;
    }
    end("respond_input", text, "sends your answer");
  };
  const [respond, dismiss] = doc.actions ?? ["Answer", "Decline"];
  const yesOrNo = fields.length === 1 && !fields[0].name && fields[0].field.kind === "switch";
  return html`
    <form ref=${form} class="card question" data-input=${id} onSubmit=${send}>
      <div>
        ${doc.title && html`<h2>${doc.title}</h2>`}
        <${Markdown}
          text=${doc.template.replace(/\{{1,3}(\w+)\}{1,3}/g, (whole, name) =>
            name in doc.placeholders ? shown(doc.placeholders[name]) : whole,
          )}
        />
        ${
          !yesOrNo &&
          fields.map(
            (f) => html`
              <div class="field" key=${f.id}>
                ${
                  f.label
                    ? html`
                      <label for=${f.id}>
                        ${f.label}
                        ${f.optional && html`<span class="quiet"> (may be left empty)</span>`}
                      </label>
                    `
                    : html`<label for=${f.id} class="quiet">Answer</label>`
                }
                <${Field} id=${f.id} field=${f.field} start=${f.start} />
                ${f.about && html`<small class="quiet">${f.about}</small>`}
              </div>
            `,
          )
        }
        <p class="facts">
          ${
            yesOrNo
              ? html`
                <button
                  type="button"
                  class="primary"
                  disabled=${busy || lack !== ""}
                  title=${lack}
                  onClick=${() => end("respond_input", "true", "answers Yes")}
                >
                  Yes
                </button>
                <button
                  type="button"
                  disabled=${busy || lack !== ""}
                  title=${lack}
                  onClick=${() => end("respond_input", "false", "answers No")}
                >
                  No
                </button>
              `
              : html`
                <button class="primary" disabled=${busy || lack !== ""} title=${lack}>
                  ${respond}
                </button>
              `
          }
          <button
            type="button"
            class="dismiss"
            disabled=${busy || lack !== ""}
            title=${lack}
            onClick=${() => end("dismiss_input", undefined, `answers “${dismiss}”`)}
          >
            ${dismiss}
          </button>
        </p>
        <p class="problem" role="alert">${problem}</p>
        ${lack && html`<p class="quiet">${lack}</p>`}
        <p class="facts quiet asked">
          <a href=${href("run", [run.runId])}>
            ${run.target ? `${run.target}(${run.arguments ?? ""})` : run.runId}
          </a>
          <span title=${clock(doc.createdAt)}>
            asked ${duration(now.value - doc.createdAt)} ago
          </span>
          ${Object.entries(doc.requires).map(
            ([name, values]) => html`<span key=${name}>${name}: ${values.join(", ")}</span>`,
          )}
        </p>
      </div>
      ${doc.files && html`<${Beside} assets=${doc.files} />`}
    </form>
  `;
}
