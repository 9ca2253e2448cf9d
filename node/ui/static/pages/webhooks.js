// The addresses at which requests start workflows, and what came of their latest calls. It is a section of the page of the triggers.

import { at, insist, sentence, topic } from "../api.js";
import { Copyable } from "../copy.js";
import { useLive } from "../live.js";
import { useLack } from "../permissions.js";
import { href } from "../router.js";
import { bytes, clock, count, duration, visible } from "../format.js";
import { html, useState } from "../view.js";

export function Webhooks({ workspace }) {
  const { value, problem, refresh } = useLive(topic("workspaces", workspace, "webhooks"), 3000);
  return html`
    <section aria-labelledby="webhooks">
      <h2 id="webhooks">Webhooks</h2>
      ${problem && html`<p class="problem">${problem}</p>`}
      ${
        value?.length === 0 &&
        html`
          <p>
            No workflow has an address. This lets a web request start one:${" "}
            <code>coflux webhooks add NAME MODULE/WORKFLOW</code>
          </p>
          <p><a href="docs/webhooks">More about webhooks</a></p>
        `
      }
      ${
        value?.length > 0 &&
        html`
          <div class="flows" role="list">
            ${value.map(
              (h) => html`
                <${Webhook} key=${h.path} workspace=${workspace} hook=${h} done=${refresh} />
              `,
            )}
          </div>
        `
      }
    </section>
  `;
}

function Webhook({ workspace, hook: h, done }) {
  const [open, setOpen] = useState(false);
  const [problem, setProblem] = useState("");
  const [secret, setSecret] = useState("");
  const lack = useLack("operate");
  const act = (verb, fields = {}) =>
    insist(`/api/${verb}_webhook`, { workspaceId: workspace, name: h.name, ...fields }).then(
      (reply) => {
        setProblem("");
        if (reply?.secret) setSecret(fields.secret ? "" : reply.secret);
        done();
      },
      (error) => setProblem(sentence(error)),
    );
  const button = (text, onClick) => html`
    <button disabled=${lack !== ""} title=${lack} onClick=${onClick}>${text}</button>
  `;
  return html`
    <div role="listitem">
      <div class="flow trigger">
        <button class="link" aria-expanded=${open} onClick=${() => setOpen(!open)}>
          <b>${h.name}</b>
        </button>
        <span><a href=${href("workflows", [h.module, h.target])}>${h.module}/${h.target}</a></span>
        <${Accepted} hook=${h} />
        <${State} hook=${h} />
        <span class="buttons">
          ${button(h.pausedAt ? "Resume" : "Pause", () => act(h.pausedAt ? "resume" : "pause"))}
        </span>
      </div>
      ${problem && html`<p class="problem" role="alert">${problem}</p>`}
      ${
        open &&
        html`
          <div class="times looks">
            <div>
              <h3>Address</h3>
              <${Copyable} text=${new URL(at(h.path), document.baseURI).href} />
              ${
                secret &&
                html`
                  <div role="status">
                    <p>Give the sender this new secret. It is not shown again.</p>
                    <${Copyable} text=${secret} />
                  </div>
                `
              }
              <p class="quiet">
                Its secret was made ${clock(h.renewedAt)}${h.renewedBy && ` by ${h.renewedBy}`}.
              </p>
              <${Changes} button=${button} act=${act} />
            </div>
            <div>
              <h3>Requests</h3>
              <${Terms} hook=${h} />
              ${
                h.refusal &&
                html`<p>The latest refusal, ${clock(h.refusedAt)}: ${visible(h.refusal)}</p>`
              }
              ${
                h.repeatedAt &&
                html`<p>The latest repeat, ${clock(h.repeatedAt)}: <${FirstRun} hook=${h} /></p>`
              }
              <p><a href="docs/webhooks">How to call and change it</a></p>
            </div>
            <div>
              <h3>Sender</h3>
              <${Sender}
                key=${[h.sender, h.signature, h.deliveryId].join()}
                hook=${h}
                lack=${lack}
                act=${act}
              />
            </div>
          </div>
        `
      }
    </div>
  `;
}

/** What came of the latest request that it has accepted. */
function Accepted({ hook: h }) {
  if (!h.calledAt) return html`<span class="quiet">no runs yet</span>`;
  if (h.outcome === "repeated" && h.repeatedAt === h.calledAt) {
    return html`<span>${clock(h.calledAt)}: a repeat, <${FirstRun} hook=${h} /></span>`;
  }
  if (h.outcome !== "started") {
    return html`
      <span>
        ${clock(h.calledAt)}: ${h.outcome === "pinged" ? "a ping, no run" : "a repeat, no new run"}
      </span>
    `;
  }
  return html`
    <span>
      <a href=${href("run", [h.runId])} title="Its latest run">
        ${clock(h.calledAt)}: ${h.status ?? "started"}
      </a>
    </span>
  `;
}

/** The run of the delivery that was last repeated. */
function FirstRun({ hook: h }) {
  const bad = ["failed", "abandoned", "cancelled"].includes(h.repeatedStatus);
  return html`
    no new run;${" "}
    <a class=${bad ? "bad" : ""} href=${href("run", [h.repeatedRunId])}>
      first run ${h.repeatedStatus ?? h.repeatedRunId}
    </a>
  `;
}

const PRESETS = ["gitea", "github", "gitlab", "jira", "shopify", "slack", "stripe", "svix"];

/** Edits where the signature and the delivery id are. */
function Sender({ hook: h, lack, act }) {
  const [edits, setEdits] = useState({});
  const changed = Object.entries(edits).filter(([name, value]) => value !== (h[name] ?? ""));
  const field = (name) => ({
    name,
    value: edits[name] ?? h[name] ?? "",
    disabled: lack !== "",
    onInput: (e) => setEdits({ ...edits, [name]: e.target.value.trim() }),
  });
  return html`
    <form
      onSubmit=${(e) => {
        e.preventDefault();
        act("update", Object.fromEntries(changed));
      }}
    >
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
          Delivery id <input ...${field("deliveryId")} placeholder="header:NAME or body:FIELD" />
        </label>
      </p>
      <p class="buttons">
        <button disabled=${lack !== "" || changed.length === 0} title=${lack}>Save</button>
      </p>
    </form>
  `;
}

function State({ hook: h }) {
  if (h.pausedAt) return html`<span class="wait">paused${h.pausedBy && ` by ${h.pausedBy}`}</span>`;
  if (h.trouble) return html`<span class="bad">${visible(h.trouble)}</span>`;
  if (h.refusedAt > h.calledAt) {
    return html`<span class="bad">refused ${clock(h.refusedAt)}: ${visible(h.refusal)}</span>`;
  }
  return html`<span>active</span>`;
}

function Terms({ hook: h }) {
  return html`
    <p>
      ${
        h.body
          ? html`<code>${h.body}</code> gets the whole body.`
          : "The fields of the body are the arguments."
      }
    </p>
    ${Object.entries(h.headers).map(
      ([name, header]) => html`<p key=${name}><code>${name}</code> gets the header ${header}.</p>`,
    )}
    <p>
      ${
        h.wait > 0
          ? `The answer waits up to ${duration(h.wait).replace(/ 0 s$/, "")} for the result.`
          : "It answers at once."
      }
    </p>
    <p>At most ${count(h.perMinute, "run")} a minute, and ${bytes(h.maxSize)} for a body.</p>
  `;
}

/** Asks first, because both lock the sender out. */
function Changes({ button, act }) {
  const [asks, setAsks] = useState("");
  const [own, setOwn] = useState("");
  if (!asks) {
    return html`
      <p class="buttons">
        ${button("New secret", () => setAsks("renew"))} ${button("Remove", () => setAsks("remove"))}
      </p>
    `;
  }
  return html`
    <p role="alert">
      ${
        asks === "renew"
          ? "Requests with the present secret will be refused at once."
          : "Its address ends for good. Its runs go on."
      }
    </p>
    ${
      asks === "renew" &&
      html`
        <p>
          <label>
            The sender's signing secret, if it makes its own${" "}
            <input
              type="password"
              autocomplete="off"
              value=${own}
              onInput=${(e) => setOwn(e.target.value.trim())}
            />
          </label>
        </p>
      `
    }
    <p class="buttons">
      ${button(asks === "renew" ? "Replace the secret" : "Remove the webhook", () => {
        setAsks("");
        setOwn("");
        act(asks, asks === "renew" && own ? { secret: own } : {});
      })}${" "}
      <button onClick=${() => setAsks("")}>Keep</button>
    </p>
  `;
}
