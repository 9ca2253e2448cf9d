// The events view: the keys that runs are waiting for, and the unconsumed events.

import { errorMessage, get, postIdempotent, topic } from "../api.js";
import { confirmAction } from "../dialog.js";
import { focusContainer } from "../focus.js";
import { encodeUntyped } from "../form/text.js";
import { count, escapeInvisible, timestamp, userName } from "../format.js";
import { useLive } from "../live.js";
import { PageHeader } from "../page-header.js";
import { RoleNote, useDeniedReason } from "../permissions.js";
import { href } from "../router.js";
import { Value } from "../run/value.js";
import { Table } from "../table.js";
import { html, useLayoutEffect, useRef, useState } from "../view.js";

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
  const [outcome, setOutcome] = useState({});
  const [busy, setBusy] = useState(false);
  const denied = useDeniedReason("submit");
  const valueField = useRef(null);
  useLayoutEffect(() => {
    if (focus) valueField.current.focus();
  }, [focus]);
  const send = async (event) => {
    event.preventDefault();
    const fields = new FormData(event.target);
    // The button is about to be disabled, and a run's form disappears with its wait.
    if (run) focusContainer(event.target.closest(".outcome-area, main"));
    else valueField.current.focus();
    setBusy(true);
    try {
      const key = run ? eventKey : fields.get("key");
      const rest = JSON.stringify({ workspaceId: workspace, key }).slice(1);
      const value = await encodeUntyped(String(fields.get("value")) || "null");
      const body = `{"value":${value},${rest}`;
      if (!run || (await confirmRecipient(workspace, run, key))) {
        const sent = await postIdempotent("/api/send_event", body);
        setOutcome({
          text: sent.runId ? `Sent to run ${sent.runId}.` : "Queued: no run is waiting.",
        });
        done?.();
      }
    } catch (error) {
      setOutcome({ problem: error.cause ? error.message : errorMessage(error) });
    }
    setBusy(false);
  };
  return html`
    <form class="send-event" onSubmit=${send}>
      ${
        run
          ? html`<${EventKey} name=${eventKey} />`
          : html`<input name="key" aria-label="Key" placeholder="Key" defaultValue=${eventKey} required />`
      }
      <input name="value" ref=${valueField} aria-label="Value" placeholder="Value, as JSON or text" />
      <button disabled=${busy || denied !== ""} title=${denied}>Send</button>
      ${!run && html`<a href="docs/questions#events-and-signals">More about events</a>`}
    </form>
    ${outcome.text && html`<p role="status">${outcome.text}</p>`}
    ${outcome.problem && html`<p class="problem" role="alert">${outcome.problem}</p>`}
  `;
}

/** An event goes to the oldest wait for its key. Asks whether to send it if that is not run's. */
async function confirmRecipient(workspace, run, key) {
  const path = `${topic("workspaces", workspace, "events")}?${new URLSearchParams({ key })}`;
  const [oldest] = (await get(path)).waits;
  return (
    !oldest ||
    oldest.runId === run ||
    confirmAction(
      "Send",
      "Send the event to another run?",
      `Run ${oldest.runId} has waited longer for ${key}, and will get this event.`,
    )
  );
}
