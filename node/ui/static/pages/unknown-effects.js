// The calls that may or may not have had their effects, with the commands that resolve them.

import { Copyable } from "../copy.js";
import { count, timestamp } from "../format.js";
import { effectText } from "../home/assess.js";
import { href } from "../router.js";
import { html } from "../view.js";

/** @param {Props<{ unknown: API["UnknownEffects"] }>} props */
export function UnknownEffects({ unknown: { effects, total }, children }) {
  return html`
    <section class="unknown-effects" aria-label="Unknown outcomes">
      <p>
        <b>${count(total, "unknown outcome")}.</b> Find out what has happened, and run one command
        for each. Retrying or dismissing a run does not resolve them.
      </p>
      ${effects.map((effect) => html`<${Effect} key=${effect.key ?? effect.stepId} effect=${effect} />`)}
      ${
        effects.length < total &&
        html`<p class="muted">Showing the oldest ${effects.length} of ${total.toLocaleString("en")}. ${children}</p>`
      }
    </section>
  `;
}

/** @param {Props<{ effect: API["UnknownEffect"] }>} props */
function Effect({ effect }) {
  return html`
    <div class="card">
      <p>
        <b>${effect.target}</b> <span class="muted">${effect.key ?? effect.stepId}, ${timestamp(effect.at)}</span>
      </p>
      <p>
        ${effectText(effect)}${" "}
        ${effect.workflow && html`<a class="inline" href=${href("run", [effect.stepId.split(":")[0]])}>Open the run</a>`}
      </p>
      ${effect.remedies.map(({ when, command }) => html`<p class="muted">${when}:</p><${Copyable} text=${command} />`)}
    </div>
  `;
}
