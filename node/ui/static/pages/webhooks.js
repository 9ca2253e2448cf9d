// The webhooks view: each webhook's URL and latest deliveries.

import { errorMessage, get, nodeURL, postIdempotent, topic } from "../api.js";
import { Copyable } from "../copy.js";
import { useEdits } from "../edits.js";
import { bytes, count, duration, escapeInvisible, timestamp, userName } from "../format.js";
import { useLive } from "../live.js";
import { PageHeader } from "../page-header.js";
import { RoleNote, useDeniedReason } from "../permissions.js";
import { href } from "../router.js";
import { Headings } from "../table.js";
import { html, useState } from "../view.js";

export function Webhooks({ workspace }) {
  const { value, problem, refresh } = useLive(topic("workspaces", workspace, "webhooks"), 3000);
  return html`
    <div class="page">
      <${PageHeader} />
      ${problem && html`<p class="problem">${problem}</p>`}
      <${RoleNote} role="operate" action="Changing a webhook" />
      ${
        value?.length === 0 &&
        html`
          <p>
            No webhooks are configured. To start a workflow with an HTTP request:${" "}
            <code>coflux webhooks add NAME MODULE/WORKFLOW</code>
          </p>
          <p><a href="docs/webhooks">More about webhooks</a></p>
        `
      }
      ${
        value &&
        value.length > 0 &&
        html`
          <div class="flows" role="list">
            <${Headings} class="trigger" names=${["Name", "Target", "Last request", "Status"]} />
            ${value.map(
              (h) => html`
                <${Webhook} key=${h.path} workspace=${workspace} hook=${h} onChange=${refresh} />
              `,
            )}
          </div>
        `
      }
    </div>
  `;
}

/** @param {Props<{ hook: API["Webhook"] }>} props */
function Webhook({ workspace, hook: h, onChange }) {
  const [open, setOpen] = useState(false);
  const [problem, setProblem] = useState("");
  const [secret, setSecret] = useState("");
  const denied = useDeniedReason("operate");
  const send = (verb, fields = {}) =>
    postIdempotent(`/api/${verb}_webhook`, {
      workspaceId: workspace,
      name: h.name,
      ...fields,
    }).then(
      (result) => {
        setProblem("");
        if (result?.secret) setSecret(fields.secret ? "" : result.secret);
        onChange();
      },
      (error) => setProblem(errorMessage(error)),
    );
  const button = (text, onClick) => html`
    <button disabled=${denied !== ""} title=${denied} onClick=${onClick}>${text}</button>
  `;
  return html`
    <div role="listitem">
      <div class="flow trigger">
        <button class="link" aria-expanded=${open} onClick=${() => setOpen(!open)}>
          <b>${h.name}</b>
        </button>
        <span data-label="Target">
          ${
            h.event
              ? html`<a href=${href("events")}>event ${h.event}</a>`
              : html`<a href=${href("workflows", [h.module, h.target])}>${h.module}/${h.target}</a>`
          }
        </span>
        <span data-label="Last request"><${LastRequest} hook=${h} /></span>
        <span data-label="Status"><${State} hook=${h} /></span>
        <span class="buttons">
          ${button(h.pausedAt ? "Resume" : "Pause", () => send(h.pausedAt ? "resume" : "pause"))}
        </span>
      </div>
      ${problem && html`<p class="problem" role="alert">${problem}</p>`}
      ${
        open &&
        html`
          <div class="times trigger-details">
            <div>
              <h3>URL</h3>
              <${Copyable} text=${new URL(nodeURL(h.path), document.baseURI).href} />
              ${
                secret &&
                html`
                  <div role="status">
                    <p>Configure the sender with this new secret. It will not be shown again.</p>
                    <${Copyable} text=${secret} />
                  </div>
                `
              }
              <p class="muted">
                The secret was created ${timestamp(h.renewedAt)}
                ${h.renewedBy && ` by ${userName(h.renewedBy)}`}.
              </p>
              <${DestructiveActions} button=${button} send=${send} />
            </div>
            <div>
              <h3>Requests</h3>
              <${RequestSettings} hook=${h} />
              ${
                h.calledAt &&
                wasLastRefused(h) &&
                html`<p>Last accepted request, <${LastDelivery} hook=${h} /></p>`
              }
              ${
                h.refusal &&
                html`
                  <p>
                    Last refused request, ${timestamp(h.refusedAt)}: ${escapeInvisible(h.refusal)}
                  </p>
                `
              }
              ${
                h.repeatedAt &&
                html`<p>Last duplicate, ${timestamp(h.repeatedAt)}: <${FirstRun} hook=${h} /></p>`
              }
              <p><a href="docs/webhooks">How to call and configure a webhook</a></p>
            </div>
            <div>
              <h3>Sender</h3>
              <${Sender} workspace=${workspace} hook=${h} denied=${denied} onChange=${onChange} />
            </div>
          </div>
        `
      }
    </div>
  `;
}

/**
 * The outcome of the last request, accepted or not.
 * @param {Props<{ hook: API["Webhook"] }>} props
 */
function LastRequest({ hook: h }) {
  return wasLastRefused(h)
    ? html`<span>${timestamp(h.refusedAt)}: refused</span>`
    : html`<${LastDelivery} hook=${h} />`;
}

/** @param {API["Webhook"]} hook */
function wasLastRefused({ refusedAt, calledAt }) {
  return (refusedAt ?? 0) > (calledAt ?? 0);
}

/**
 * The outcome of the last accepted request.
 * @param {Props<{ hook: API["Webhook"] }>} props
 */
function LastDelivery({ hook: h }) {
  if (!h.calledAt) return html`<span class="muted">no ${h.event ? "events" : "runs"} yet</span>`;
  if (h.event) {
    const outcome = { sent: "sent an event", repeated: "a duplicate, no new event" }[h.outcome];
    return html`<span>${timestamp(h.calledAt)}: ${outcome ?? "a ping, no event"}</span>`;
  }
  if (h.outcome === "repeated" && h.repeatedAt === h.calledAt) {
    return html`<span>${timestamp(h.calledAt)}: a duplicate, <${FirstRun} hook=${h} /></span>`;
  }
  if (h.outcome !== "started") {
    return html`
      <span>
        ${timestamp(h.calledAt)}:${" "}
        ${h.outcome === "pinged" ? "a ping, no run" : "a duplicate, no new run"}
      </span>
    `;
  }
  return html`
    <span>
      <a href=${href("run", [h.runId])} title="Latest run">
        ${timestamp(h.calledAt)}: ${h.status ?? "started"}
      </a>
    </span>
  `;
}

/**
 * Links to the original run of the last duplicate delivery.
 * @param {Props<{ hook: API["Webhook"] }>} props
 */
function FirstRun({ hook: h }) {
  const failed = ["failed", "abandoned", "cancelled"].includes(h.repeatedStatus ?? "");
  return html`
    no new run;${" "}
    <a class=${failed ? "bad" : ""} href=${href("run", [h.repeatedRunId])}>
      first run ${h.repeatedStatus ?? h.repeatedRunId}
    </a>
  `;
}

const PRESETS = ["gitea", "github", "gitlab", "jira", "shopify", "slack", "stripe", "svix"];

const SENDER_LABELS = {
  sender: "the service",
  signature: "the signature header",
  deliveryId: "the delivery ID",
};

/** @param {API["Webhook"]} h */
const senderFields = (h) => ({
  sender: h.sender ?? "",
  signature: h.signature ?? "",
  deliveryId: h.deliveryId ?? "",
});

/**
 * Edits where the sender puts the signature and the delivery ID.
 * @param {Props<{ hook: API["Webhook"] }>} props
 */
function Sender({ workspace, hook: h, denied, onChange }) {
  const { values, isEdited, edit, save } = useEdits(senderFields(h), SENDER_LABELS);
  const [problem, setProblem] = useState("");
  const load = async () => {
    const hooks = await get(topic("workspaces", workspace, "webhooks"));
    return senderFields(hooks.find((other) => other.name === h.name) ?? h);
  };
  const write = async (fields) => {
    await postIdempotent("/api/update_webhook", {
      workspaceId: workspace,
      name: h.name,
      ...fields,
    });
    await onChange();
  };
  const onSubmit = (event) => {
    event.preventDefault();
    setProblem("");
    save(load, write).catch((error) => setProblem(errorMessage(error)));
  };
  const field = (name) => ({
    name,
    value: values[name],
    disabled: denied !== "",
    onInput: (e) => edit({ [name]: e.target.value.trim() }),
  });
  return html`
    <form onSubmit=${onSubmit}>
      <p>
        <label>
          Service${" "}
          <select ...${field("sender")}>
            <option value="">any</option>
            ${PRESETS.map((name) => html`<option key=${name} value=${name}>${name}</option>`)}
          </select>
        </label>
      </p>
      <p>
        <label>
          Signature header <input ...${field("signature")} placeholder="the service's default" />
        </label>
      </p>
      <p>
        <label>
          Delivery ID <input ...${field("deliveryId")} placeholder="header:NAME or body:FIELD" />
        </label>
      </p>
      <p class="buttons">
        <button disabled=${denied !== "" || !isEdited} title=${denied}>Save</button>
      </p>
      ${problem && html`<p class="problem" role="alert">${problem}</p>`}
    </form>
  `;
}

/**
 * A webhook's current status. In the API, trouble is the last error.
 * @param {Props<{ hook: API["Webhook"] }>} props
 */
function State({ hook: h }) {
  if (h.pausedAt)
    return html`<span class="wait">paused${h.pausedBy && ` by ${userName(h.pausedBy)}`}</span>`;
  if (h.trouble) return html`<span class="bad">${escapeInvisible(h.trouble)}</span>`;
  if (h.currentRefusal) return html`<span class="bad">${h.currentRefusal}</span>`;
  return html`<span>active</span>`;
}

/** @param {Props<{ hook: API["Webhook"] }>} props */
function RequestSettings({ hook: h }) {
  return html`
    <p>
      ${
        h.body
          ? html`<code>${h.body}</code> receives the whole body.`
          : h.event
            ? "The body is the value of the event."
            : "The fields of the body are the arguments."
      }
    </p>
    ${Object.entries(h.headers).map(
      ([name, header]) => html`
        <p key=${name}><code>${name}</code> receives the header ${header}.</p>
      `,
    )}
    <p>
      ${
        h.wait > 0
          ? `The response waits up to ${duration(h.wait).replace(/ 0 s$/, "")} for the result.`
          : "The response is sent immediately."
      }
    </p>
    <p>
      At most ${h.perMinute > 0 && `${count(h.perMinute, h.event ? "event" : "run")} per minute, and `}${bytes(h.maxSize)} per request body.
    </p>
  `;
}

/** Asks for confirmation, because both actions lock the sender out. */
function DestructiveActions({ button, send }) {
  const [confirming, setConfirming] = useState("");
  const [ownSecret, setOwnSecret] = useState("");
  if (!confirming) {
    return html`
      <p class="buttons">
        ${button("New secret", () => setConfirming("renew"))}${" "}
        ${button("Remove", () => setConfirming("remove"))}
      </p>
    `;
  }
  return html`
    <p role="alert">
      ${
        confirming === "renew"
          ? "Requests with the current secret will be rejected immediately."
          : "The webhook's URL will stop working permanently. Existing runs will continue."
      }
    </p>
    ${
      confirming === "renew" &&
      html`
        <p>
          <label>
            The sender's signing secret, if it generates its own${" "}
            <input
              type="password"
              autocomplete="off"
              value=${ownSecret}
              onInput=${(e) => setOwnSecret(e.target.value.trim())}
            />
          </label>
        </p>
      `
    }
    <p class="buttons">
      ${button(confirming === "renew" ? "Replace the secret" : "Remove the webhook", () => {
        setConfirming("");
        setOwnSecret("");
        send(confirming, confirming === "renew" && ownSecret ? { secret: ownSecret } : {});
      })}${" "}
      <button onClick=${() => setConfirming("")}>Keep</button>
    </p>
  `;
}
