// The calls that may or may not have had their effects. Each is a card on which a user says which.

import { errorMessage, post, postIdempotent, topic } from "../api.js";
import { confirmAction } from "../dialog.js";
import { focusContainer } from "../focus.js";
import { useForm } from "../form/fields.js";
import { resultEntry } from "../form/schema.js";
import { count, timestamp } from "../format.js";
import { useLive } from "../live.js";
import { useDeniedReason } from "../permissions.js";
import { href } from "../router.js";
import { showToast } from "../toasts.js";
import { Truncated } from "../truncated.js";
import { valueText } from "../values.js";
import { html, useLayoutEffect, useRef, useState } from "../view.js";

const MAX_CARDS = 5; // until the user asks for more

/**
 * run is the run whose page shows the cards, if any. children say how to see those that are omitted.
 * @param {Props<{ workspace: string, effects: API["UnknownEffect"][], total?: number, run?: string, refresh: () => void }>} props
 */
export function UnknownEffects({ effects, total = effects.length, children, ...props }) {
  return html`
    <section class="unknown-effects" aria-label="Unknown outcomes">
      <${Truncated}
        items=${effects}
        limit=${MAX_CARDS}
        noun="unknown outcome"
        row=${(effect) => html`<${Card} key=${`${effect.stepId} ${effect.at}`} effect=${effect} ...${props} />`}
      />
      ${
        effects.length < total &&
        html`<p class="muted">These are the oldest ${effects.length} of ${total.toLocaleString("en")}. ${children}</p>`
      }
    </section>
  `;
}

/**
 * Formats a call with the names of its arguments.
 * @param {API["UnknownEffect"]} effect
 * @param {API["Step"] | null} step is null until it has loaded, and if its run was deleted
 */
function callText({ target, items }, step) {
  if (items) return `${target}, a batch of ${count(items, "item")}`;
  const texts = step?.arguments.map((value, i) => {
    const name = step.parameters?.[i];
    return `${name ? `${name}=` : ""}${valueText(value, "…").replace(/\s+/g, " ")}`;
  });
  return `${target}(${texts?.join(", ") ?? "…"})`;
}

/**
 * Sends an answer, and reports what happens to the run. Resolves to false if the user declines to
 * repeat steps.
 * @param {string} workspaceId
 * @param {API["UnknownEffect"]} effect
 * @param {{ result: string } | { noEffect: true }} answer
 */
async function resolve(workspaceId, { stepId = "", at, stoppedRunId, target }, answer) {
  const request = { workspaceId, stepId, at, runId: stoppedRunId, ...answer };
  const send = (repeat) => postIdempotent("/api/resolve_outcome", { ...request, repeat });
  const resolved = await send(false).catch(async (error) => {
    if (error.code !== "would_repeat") throw error;
    const details = `${error.message.replace(/^t/, "T")}.\n\nTo record only the outcome, dismiss the run first.`;
    return (await confirmAction("Continue", "Continue the run anyway?", details)) && send(true);
  });
  if (!resolved) return false;
  const { runId, reason } = resolved;
  const text = runId ? "The run continues." : `The run was not continued: ${reason}.`;
  showToast(`Recorded the outcome of ${target}`, text, { temporary: Boolean(runId) });
  return true;
}

/** @param {Props<{ workspace: string, effect: API["UnknownEffect"], run?: string, refresh: () => void }>} props */
function Card({ workspace, effect, run, refresh }) {
  const { key, stepId = "", at, items, conflict, workflow } = effect;
  const [runId, number] = stepId.split(":");
  const hasRun = Boolean(workflow || run);
  const path = topic("workspaces", workspace, "runs", runId, "steps", number);
  const step = useLive(hasRun ? path : "", 3_600_000).value;
  const call = callText(effect, step);
  const denied = useDeniedReason(conflict ? "submit" : "operate");
  const [asksResult, setAsksResult] = useState(false);
  const [problem, setProblem] = useState("");
  const card = useRef(null);
  const isBusy = useRef(false);
  const onResolved = () => {
    if (card.current) focusContainer(card.current);
    refresh();
  };
  /** @param {() => Promise<boolean>} action */
  const perform = (action) => async () => {
    if (isBusy.current) return;
    isBusy.current = true;
    setProblem("");
    try {
      if (await action()) onResolved();
    } catch (error) {
      setProblem(errorMessage(error));
    }
    isBusy.current = false;
  };
  const reportNoEffect = perform(async () => {
    const details = `${call}\n\nIf it has happened after all, making it again repeats its effect.`;
    const question = `Are you sure that ${items ? `none of the ${items} calls happened` : "the call did not happen"}?`;
    const isSure = await confirmAction("Yes, it did not happen", question, details);
    return isSure && resolve(workspace, effect, { noEffect: true });
  });
  const dismiss = perform(async () => {
    await post("/api/dismiss_outcome", { workspaceId: workspace, stepId });
    return true;
  });
  const button = (label, onClick) =>
    html`<button disabled=${denied !== ""} title=${denied} onClick=${onClick}>${label}</button>`;
  const scope =
    number === "1" ? "the whole workflow has done its work" : "the call has had its effect";
  return html`
    <div class="outcome failed" ref=${card}>
      <div>
        <h2>${conflict ? "Check" : "Did this happen?"} <code title=${call}>${call}</code></h2>
        <p>${conflict ?? `It is unknown whether ${scope}. Look it up in the records of its receiver.`}</p>
        <p class="muted">
          ${key && html`Key <code>${key}</code> · `}step ${number}
          ${
            hasRun &&
            runId !== run &&
            html`${" "}of <a class="inline" href=${href("run", [runId])}>${workflow ?? "run"} ${runId}</a>`
          }
          ${" "}· ${timestamp(at)}
        </p>
        <p class="problem" role="alert">${problem}</p>
      </div>
      <span class="buttons">
        ${!conflict && !items && button("It happened", () => setAsksResult(true))}
        ${!conflict && button("It did not happen", reportNoEffect)}
        ${Boolean(conflict || (items && !key)) && button("Dismiss", dismiss)}
      </span>
    </div>
    ${
      asksResult &&
      html`
        <${ResultDialog}
          call=${call}
          step=${step}
          send=${(result) => resolve(workspace, effect, { result })}
          onResolved=${onResolved}
          onClose=${() => setAsksResult(false)}
        />
      `
    }
  `;
}

/** @param {Props<{ call: string, step: API["Step"] | null, send: (result: string) => Promise<boolean>, onResolved: () => void, onClose: () => void }>} props */
function ResultDialog({ call, step, send, onResolved, onClose }) {
  const dialog = useRef(null);
  const example = step?.types?.result ? "" : ", such as the ID of the payment, or null";
  const help = `What the call would have returned${example}`;
  const form = useForm([{ ...resultEntry(step), id: "outcome-result", help }]);
  useLayoutEffect(() => dialog.current?.showModal(), []);
  const close = () => dialog.current?.close();
  const onSubmit = form.submitWith(async ({ result }) => {
    if (!(await send(result))) return;
    close();
    onResolved();
  });
  return html`
    <dialog class="card repair" ref=${dialog} aria-labelledby="outcome-title" onclose=${onClose}>
      <h2 id="outcome-title">What was its result?</h2>
      <p class="muted">${call}</p>
      <form ref=${form.ref} novalidate onSubmit=${onSubmit}>
        ${form.fields}
        <p class="problem" role="alert">${form.problem}</p>
        <p class="buttons">
          <button class="primary" disabled=${form.busy}>Record the result</button>
          <button type="button" onClick=${close}>Close</button>
        </p>
      </form>
    </dialog>
  `;
}
