// The workspace's open questions, each with a form for the answer.

import { parse, post, postIdempotent, topic, withQuery } from "../api.js";
import { now } from "../connection.js";
import { focusContainer } from "../focus.js";
import { useForm } from "../form/fields.js";
import { capitalize } from "../form/hints.js";
import { joinObject } from "../form/read.js";
import { canShow, fieldForSchema, memberEntries } from "../form/schema.js";
import { count, duration, timestamp, userName } from "../format.js";
import { useLive } from "../live.js";
import { Markdown } from "../markdown.js";
import { PageHeader } from "../page-header.js";
import { useDeniedReason } from "../permissions.js";
import { href } from "../router.js";
import { Attachments } from "../run/preview.js";
import { useSteadyList } from "../steady-list.js";
import { undoable } from "../toasts.js";
import { inlineValue } from "../values.js";
import { html, useEffect, useRef, useState } from "../view.js";

const PAGE_SIZE = 100;
const MAX_LISTED = 10_000; // by the node
const MAX_QUOTE_LENGTH = 120;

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
  const [shown, container] = useSteadyList(open.map(([id]) => id));
  const card = (id) => {
    const runId = id.split("/")[0];
    const run = waiting?.runs.find((r) => r.runId === runId) ?? { runId };
    return html`<${Question} key=${id} id=${id} run=${run} closed=${!value[id]} done=${refresh} />`;
  };
  // Messages come last, so that they do not move the cards.
  return html`
    <div class="page">
      <${PageHeader} />
      <div ref=${container}>${shown.map(card)}</div>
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
    </div>
  `;
}

/**
 * Returns the entries of an answer: one per property of an object, or a single unnamed entry.
 * @param {API["Input"]} doc
 * @param {string} id
 * @returns {import("../form/schema.js").FormEntry[]}
 */
function answerEntries(doc, id) {
  const field = fieldForSchema(doc.schema ? parse(doc.schema) : undefined);
  const initial = doc.initial ?? field.schema.default;
  const value = initial === "" ? undefined : initial;
  // Without a schema, the button alone is an answer.
  const answer = { id: `${id}-answer`, name: "", field, value, optional: !doc.schema };
  if (!field.members || !canShow(field, value)) return [answer];
  return memberEntries(answer);
}

/** @param {import("../form/schema.js").FormEntry} entry */
const answerLabel = ({ name, field }) => (name ? (field.schema.title ?? name) : "Answer");

/** @param {API["Input"]} doc */
const questionText = ({ template, placeholders }) =>
  template.replace(/\{{1,3}(\w+)\}{1,3}/g, (match, name) =>
    name in placeholders ? inlineValue(placeholders[name]) : match,
  );

/**
 * Returns the beginning of a question on one line.
 * @param {API["Input"]} doc
 */
function quote(doc) {
  const text = questionText(doc)
    .replace(/\*\*|`|^#+ /gm, "")
    .replace(/\s+/g, " ")
    .trim();
  return `“${text.slice(0, MAX_QUOTE_LENGTH)}${text.length > MAX_QUOTE_LENGTH ? "…" : ""}”`;
}

/**
 * Says how a question was closed.
 * @param {API["Input"]} doc
 */
function closedText({ response }) {
  const verb = { value: "Answered", dismissed: "Dismissed" }[response?.type ?? ""];
  if (!response || !verb) return "No longer open";
  const answer = typeof response.value === "boolean" && (response.value ? "Yes" : "No");
  const user = userName(response.createdBy?.name) || "someone";
  return [verb, answer, "by", user].filter(Boolean).join(" ");
}

/**
 * A question and its form. done is called once it has been answered. A closed question keeps its
 * size, so that those below it stay in place.
 */
export function Question({ id, closed, ...props }) {
  const { value: doc, refresh } = useLive(topic("inputs", id), 60_000);
  useEffect(() => {
    if (closed) refresh();
  }, [closed]);
  return (
    doc &&
    html`<${QuestionForm} ...${props} id=${id} doc=${doc} closed=${closed || !!doc.response} />`
  );
}

/** @param {Props<{ doc: API["Input"] }>} props */
function QuestionForm({ id, doc, run, closed, done }) {
  const entries = answerEntries(doc, id);
  const isBoolean = entries[0].name === "" && entries[0].field.schema.type === "boolean";
  const form = useForm(isBoolean ? [] : entries, {
    label: answerLabel,
    errorText: (error) => `${capitalize(error.message)}.`,
  });
  const [isSending, setSending] = useState(false);
  const busy = isSending || form.busy;
  const denied = useDeniedReason("submit");
  const height = useRef(undefined);
  height.current = closed
    ? (height.current ?? form.ref.current?.getBoundingClientRect().height)
    : undefined;
  const body = (json) =>
    `{"inputId":${JSON.stringify(id)}${json === undefined ? "" : `,"value":${json}`}}`;
  const respondWith = async (endpoint, json, description) => {
    focusContainer(form.ref.current?.closest(".outcome-area, main"));
    setSending(true);
    const toast = `${doc.title ?? run.target ?? id}: ${quote(doc)}: ${description}`;
    const sent = await undoable(toast, () => postIdempotent(`/api/${endpoint}`, body(json)));
    if (sent) done();
    else setSending(false);
  };
  const answer = async (values) => {
    const json = entries[0].name === "" ? (values[""] ?? "null") : joinObject(values);
    await post("/api/check_answer", body(json));
    await respondWith("respond_input", json, "sending your answer");
  };
  const [respondLabel, dismissLabel] = doc.actions ?? ["Answer", "Dismiss"];
  return html`
    <form
      ref=${form.ref}
      class=${closed ? "card question closed" : "card question"}
      style=${{ height: height.current && `${height.current}px` }}
      data-input=${id}
      novalidate
      onSubmit=${form.submitWith(answer)}
    >
      <div>
        ${doc.title && html`<h2>${doc.title}</h2>`}
        <${Markdown} text=${questionText(doc)} />
        <div hidden=${closed}>${form.fields}</div>
        ${closed && html`<p class="metadata" role="status"><b>${closedText(doc)}</b></p>`}
        <p class="metadata" hidden=${closed}>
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
        <p class="problem" role="alert">${form.problem}</p>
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
        doc.files &&
        (doc.fileCount ?? 0) > doc.files.length &&
        html`<p class="muted">Previews cover the latest ${doc.files.length} of ${doc.fileCount} assets. The run's Files tab has them all.</p>`
      }
    </form>
  `;
}
