// The events view: the keys that runs are waiting for, and the unconsumed events.

import { errorMessage, get, parse, postIdempotent, topic } from "../api.js";
import { confirmAction } from "../dialog.js";
import { focusContainer } from "../focus.js";
import { useForm } from "../form/fields.js";
import { fieldForSchema, withQuotedDecimals } from "../form/schema.js";
import { encodeUntyped } from "../form/text.js";
import { count, escapeInvisible, timestamp, userName } from "../format.js";
import { useLive } from "../live.js";
import { PageHeader } from "../page-header.js";
import { RoleNote, useDeniedReason } from "../permissions.js";
import { href } from "../router.js";
import { Value } from "../run/value.js";
import { Table } from "../table.js";
import { html, useEffect, useLayoutEffect, useState } from "../view.js";

export function Events({ workspace, query }) {
  const filter = query.key ? `?${new URLSearchParams({ key: query.key })}` : "";
  const { value, problem, refresh } = useLive(
    topic("workspaces", workspace, "events") + filter,
    2000,
  );
  const [chosen, setChosen] = useState(null); // the wait whose key the form shows
  const eventKey = query.key ?? chosen?.key;
  return html`
    <div class="page settings">
      <${PageHeader}>
        ${query.key && html`<a class="button" href=${href("events")}>All keys</a>`}
      <//>
      ${problem && html`<p class="problem">${problem}</p>`}
      <${RoleNote} role="submit" action="Sending or deleting an event" />
      <${EventSender} key=${eventKey} workspace=${workspace} eventKey=${eventKey} focus=${chosen} done=${refresh} />
      ${
        value &&
        html`
          <${Waits} waits=${value.waits} total=${value.waitCount} choose=${(key) => setChosen({ key })} />
          <${Pending}
            workspace=${workspace}
            eventKey=${query.key}
            events=${value.pending}
            total=${value.pendingCount}
            done=${refresh}
          />
        `
      }
    </div>
  `;
}

/** A key that links to its events and waits. */
export function EventKey({ name }) {
  return html`<a href=${href("events", [], { key: name })}>${escapeInvisible(name)}</a>`;
}

/** @param {Props<{ waits: API["EventWait"][] }>} props */
function Waits({ waits, total, choose }) {
  const denied = useDeniedReason("submit");
  return html`
    <section>
      <h2>Waiting runs</h2>
      ${total === 0 && html`<p class="muted">No run is waiting for an event.</p>`}
      <${Table}
        headings=${["Key", "Step", "Since", "Times out", "Action"]}
        rows=${waits.map((w) => [
          html`<${EventKey} name=${w.key} />`,
          html`<a href=${href("run", [w.runId])}>${w.module}/${w.target} ${w.stepId}</a>`,
          timestamp(w.createdAt),
          w.deadline ? timestamp(w.deadline) : "never",
          html`<button disabled=${denied !== ""} title=${denied} onClick=${() => choose(w.key)}>Send…</button>`,
        ])}
      />
      ${total > waits.length && html`<p class="muted">and ${count(total - waits.length, "more wait")}</p>`}
    </section>
  `;
}

/** @param {Props<{ events: API["PendingEvent"][] }>} props */
function Pending({ workspace, eventKey, events, total, done }) {
  const [problem, setProblem] = useState("");
  const denied = useDeniedReason("submit");
  const remove = async (e) =>
    (await confirmAction("Delete", `Delete the event ${e.id} with the key ${e.key}?`)) &&
    postIdempotent("/api/delete_event", { workspaceId: workspace, eventId: e.id }).then(
      done,
      (error) => setProblem(errorMessage(error)),
    );
  const removeAll = async () =>
    (await confirmAction("Delete all", `Delete all unconsumed events with the key ${eventKey}?`)) &&
    postIdempotent("/api/delete_events", { workspaceId: workspace, key: eventKey }).then(
      done,
      (error) => setProblem(errorMessage(error)),
    );
  return html`
    <section>
      <h2>Unconsumed events</h2>
      ${
        eventKey &&
        total > 1 &&
        html`
          <p>
            <button disabled=${denied !== ""} title=${denied} onClick=${removeAll}>
              Delete all ${count(total, "event")}
            </button>
          </p>
        `
      }
      ${problem && html`<p class="problem" role="alert">${problem}</p>`}
      ${total === 0 && html`<p class="muted">There are no unconsumed events.</p>`}
      <${Table}
        headings=${["Key", "Value", "Sent", "Expires", "Action"]}
        rows=${events.map((e) => [
          html`<${EventKey} name=${e.key} />`,
          html`<${Value} key=${e.id} value=${e.value} />`,
          sentText(e),
          timestamp(e.expiresAt),
          html`
            <button disabled=${denied !== ""} title=${denied} onClick=${() => remove(e)}>Delete</button>
          `,
        ])}
      />
      ${total > events.length && html`<p class="muted">and ${count(total - events.length, "more event")}</p>`}
    </section>
  `;
}

/**
 * Returns when and by whom an event was sent.
 * @param {API["PendingEvent"] | API["EventWait"]} event
 */
export function sentText({ sentAt, sentBy }) {
  return timestamp(sentAt) + (sentBy ? ` by ${userName(sentBy)}` : "");
}

/**
 * A form that sends an event. With run, it sends the event with eventKey that this run is waiting
 * for. Otherwise eventKey is only the initial key, and the focus moves to the value if focus is set.
 */
export function EventSender({ workspace, run, eventKey, focus, done }) {
  const [key, setKey] = useState(eventKey ?? "");
  const [schema, setSchema] = useWaitSchema(workspace, key);
  const [outcome, setOutcome] = useState("");
  const denied = useDeniedReason("submit");
  const form = useForm(schema ? [valueEntry(key, schema)] : [], {
    errorText: (error) => (error.cause ? error.message : errorMessage(error)),
  });
  const focusValue = () =>
    form.ref.current.querySelector("[name=value], .field :is(input, select, textarea)")?.focus();
  useLayoutEffect(() => {
    if (focus) focusValue();
  }, [focus, schema]);
  const send = async (values) => {
    const element = form.ref.current;
    const text = String(new FormData(element).get("value") ?? "");
    const oldest = await fetchOldestWait(workspace, key);
    if (oldest?.schema && oldest.schema !== schema) {
      setSchema(oldest.schema);
      const message = `Not sent: run ${oldest.runId} expects a value of a certain type. Enter it here.`;
      throw new Error(message, { cause: oldest });
    }
    const value = values.value ?? (await encodeUntyped(text.trim() || "null"));
    // A run's form disappears with its wait.
    if (run) focusContainer(element.closest(".outcome-area, main"));
    else focusValue();
    if (run && oldest && !(await confirmRecipient(oldest, run))) return;
    const rest = JSON.stringify({ workspaceId: workspace, key }).slice(1);
    const sent = await postIdempotent("/api/send_event", `{"value":${value},${rest}`);
    setOutcome(sent.runId ? `Sent to run ${sent.runId}.` : "Queued: no run is waiting.");
    done?.();
  };
  const submit = (event) => {
    setOutcome("");
    return form.submitWith(send)(event);
  };
  return html`
    <form ref=${form.ref} class=${schema ? "send-event typed" : "send-event"} novalidate=${Boolean(schema)} onSubmit=${submit}>
      ${
        run
          ? html`<${EventKey} name=${eventKey} />`
          : html`<input name="key" aria-label="Key" placeholder="Key" value=${key} onInput=${(event) => setKey(event.target.value)} required />`
      }
      ${schema ? form.fields : html`<input name="value" aria-label="Value" placeholder="Value, as JSON or text" />`}
      <button aria-busy=${form.busy} disabled=${denied !== ""} title=${denied}>Send</button>
      ${!run && html`<a href="docs/questions#events-and-signals">More about events</a>`}
    </form>
    ${outcome && html`<p role="status">${outcome}</p>`}
    ${form.problem && html`<p class="problem" role="alert">${form.problem}</p>`}
  `;
}

/**
 * @param {string} key
 * @param {string} schema
 * @returns {import("../form/schema.js").FormEntry}
 */
function valueEntry(key, schema) {
  const field = withQuotedDecimals(fieldForSchema(parse(schema), {}));
  return { id: `event-${encodeURIComponent(key)}-value`, name: "value", label: "Value", field };
}

/**
 * Returns the wait that gets the next event with a key.
 * @param {string} workspace
 * @param {string} key
 * @returns {Promise<API["EventWait"] | undefined>}
 */
async function fetchOldestWait(workspace, key) {
  if (!key) return undefined;
  const path = `${topic("workspaces", workspace, "events")}?${new URLSearchParams({ key })}`;
  return (await get(path)).waits[0];
}

const LOOKUP_DELAY = 150; // ms without input before the wait for a key is looked up

/**
 * Returns the schema that the next event with a key must match, or "", and its setter.
 * @param {string} workspace
 * @param {string} key
 * @returns {[string, (schema: string) => void]}
 */
function useWaitSchema(workspace, key) {
  const [schema, setSchema] = useState("");
  useEffect(() => {
    let isCurrent = true;
    const lookUp = () =>
      fetchOldestWait(workspace, key).then(
        (wait) => isCurrent && setSchema(wait?.schema ?? ""),
        () => {}, // sending looks it up again, and reports the error
      );
    const timer = setTimeout(lookUp, LOOKUP_DELAY);
    return () => {
      isCurrent = false;
      clearTimeout(timer);
    };
  }, [workspace, key]);
  return [schema, setSchema];
}

/**
 * Asks whether to send an event if the oldest wait for its key is not that of run.
 * @param {API["EventWait"]} oldest
 * @param {string} run
 */
async function confirmRecipient({ runId, key }, run) {
  const details = `Run ${runId} has waited longer for ${key}, and will get this event.`;
  return runId === run || confirmAction("Send", "Send the event to another run?", details);
}
