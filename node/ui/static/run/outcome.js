// The card at the top of a run: why it failed, what it is waiting for, or its result. Answered
// questions are listed below it.

import { withQuery } from "../api.js";
import { now } from "../connection.js";
import { count, duration, timestamp, userName } from "../format.js";
import { useLive } from "../live.js";
import { EventSender } from "../pages/events.js";
import { Question } from "../pages/questions.js";
import { UnknownEffects } from "../pages/unknown-effects.js";
import { href } from "../router.js";
import { useSteadyList } from "../steady-list.js";
import { Truncated } from "../truncated.js";
import { html, signal } from "../view.js";
import { batchFailuresText } from "./calls.js";
import { findUnhandled, isUnknown } from "./causes.js";
import { outcome } from "./details.js";
import { StateWait } from "./state-wait.js";
import { Items } from "./streams.js";
import { unhandledText } from "./unhandled-text.js";
import { Images, Value, errorText, shortFile } from "./value.js";
import { WaitReason } from "./wait-reason.js";

const MAX_QUESTIONS = 3;

/**
 * root is the document of step 1, or null until loaded. onSelectStep(step) selects a step in the
 * timeline.
 */
export function Outcome(props) {
  const { workspace, run, unknown } = props;
  return [
    unknown.effects.length > 0 &&
      html`<${UnknownEffects} workspace=${workspace} run=${run} ...${unknown} />`,
    html`<${UnhandledFailures} ...${props} />`,
    html`<${OutcomeCard} ...${props} />`,
    html`<${BlockedSteps} model=${props.model} onSelectStep=${props.onSelectStep} />`,
    html`<${Answered} answers=${props.model.summary.answered} />`,
  ];
}

function OutcomeCard({ workspace, run, model, root, unknown, onSelectStep }) {
  const open = model.summary.questions;
  const [questions, container] = useSteadyList(open);
  if (open.length > 0) {
    return html`<div class="questions" ref=${container}><${Truncated}
      items=${questions}
      limit=${MAX_QUESTIONS}
      noun="question"
      row=${(id) => html`
        <div key=${id} class="outcome waiting">
          <${Question} id=${id} run=${{ runId: run }} closed=${!open.includes(id)} done=${() => {}} />
        </div>
      `}
    /></div>`;
  }
  if (model.summary.eventKeys.length > 0 && !model.root.finished) {
    return html`<${AwaitedEvents} workspace=${workspace} run=${run} keys=${[...new Set(model.summary.eventKeys)]} />`;
  }
  const step = model.root;
  // An idle notebook is not stuck, and a notebook has no result.
  const { running, queued } = model.summary.counts;
  if (step.client && (step.state === "completed" || (!step.finished && running === 1 && !queued))) {
    return null;
  }
  if (!step.finished && model.complete && !model.summary.active && !step.last.startsAt) {
    return html`
      <${Stuck} workspace=${workspace} run=${run} model=${model} onSelectStep=${onSelectStep} />
    `;
  }
  const cause = model.cause;
  if (cause && isExplainedBy(unknown.effects, run, cause.step)) return null;
  if (cause) {
    return html`
      <${Cause} ...${cause} model=${model} onSelectStep=${onSelectStep} />
    `;
  }
  if (!step.finished && now.value - model.lastActivityAt >= 2000) {
    return html`<${StateWait} workspace=${workspace} run=${run} />`;
  }
  if (!step.finished || !root) return null;
  return html`<${Result} workspace=${workspace} last=${Object.values(root.executions).at(-1)} />`;
}

/**
 * Reports whether the card of an unknown outcome replaces the error of a step.
 * @param {API["UnknownEffect"][]} effects
 * @param {string} run
 */
function isExplainedBy(effects, run, step) {
  const isOwn = effects.some(({ stepId }) => stepId === `${run}:${step.number}`);
  return step.state !== "cancelled" && (isOwn || (effects.length > 0 && isUnknown(step)));
}

/** Polls the run's summary, because the event stream has the count only in its first event. */
function UnhandledFailures({ workspace, run, model, onSelectStep }) {
  const { createdAt } = model.metadata;
  const path = withQuery("/api/runs", {
    workspaceId: workspace,
    workflow: `${model.root.module}/${model.root.name}`,
    since: createdAt,
    until: createdAt + 1,
    limit: 500,
  });
  const { failed, abandoned } = model.summary.counts;
  const { value } = useLive(
    failed || abandoned || model.metadata.unhandledFailures ? path : "",
    5000,
  );
  const summary = value?.runs.find((r) => r.runId === run) ?? model.metadata;
  const text = unhandledText(summary);
  if (!text) return null;
  const step = findUnhandled(model.current, summary);
  return html`
    <div class="outcome failed">
      <div>
        <h2>${text}</h2>
        <p class="muted">
          Nothing received the error, so this does not affect the run's status. To clear this, rerun or repair ${summary.unhandledFailures > 1 ? "each" : "the"} task.
        </p>
      </div>
      <span class="buttons">
        ${step && html`<button onClick=${() => onSelectStep(step)}>Show task</button>`}
      </span>
    </div>
  `;
}

const MAX_EVENT_KEYS = 10;

/** Offers to send each of the events that the run is waiting for. */
function AwaitedEvents({ workspace, run, keys }) {
  return html`
    <div class="outcome waiting">
      <div>
        <h2>Waiting for ${keys.length === 1 ? "an event" : "events"}</h2>
        <${Truncated}
          items=${keys}
          limit=${MAX_EVENT_KEYS}
          noun="event"
          row=${(key) => html`<${EventSender} key=${key} workspace=${workspace} run=${run} eventKey=${key} />`}
        />
      </div>
      <span class="buttons"><a class="button" href=${href("events")}>Events</a></span>
    </div>
  `;
}

/** Shows the node's explanation of why the run is not making progress. */
function Stuck({ workspace, run, model, onSelectStep }) {
  const why = useLive(withQuery("/api/why", { workspaceId: workspace, runId: run }), 3000).value;
  const causes = why?.causes.filter((c) => c.kind !== "question") ?? [];
  const idleMs = now.value - model.lastActivityAt;
  // Work is about to start, or has just started.
  if (causes.length === 0 || idleMs < 2000) return null;
  const step = model.steps.get(Number(causes[0].executionId?.split(":")[1]));
  return html`
    <div class="outcome waiting">
      <div>
        <h2>
          ${
            model.root.last.status === "queued"
              ? "Cannot start yet"
              : `No progress for ${duration(idleMs)}`
          }
        </h2>
        ${causes.map((c) => html`<${WaitReason} key=${c.sentence} cause=${c} />`)}
        ${why?.truncated && html`<p class="muted">Not every step was examined. <code>coflux why ${run}:STEP</code> explains any other.</p>`}
      </div>
      <span class="buttons">
        ${
          step &&
          step.number > 1 &&
          html`<button onClick=${() => onSelectStep(step)}>Show step</button>`
        }
        <a class="button" href=${href("nodes")}>Nodes</a>
      </span>
    </div>
  `;
}

const MAX_REASONS = 3;

/**
 * Shows in full why steps are queued, which a row of the timeline has no room for. If the run is doing
 * nothing else, Stuck explains it instead.
 */
function BlockedSteps({ model, onSelectStep }) {
  const { active, blocked, questions, eventKeys } = model.summary;
  if (blocked.length === 0 || !(active || questions.length > 0 || eventKeys.length > 0))
    return null;
  const byReason = new Map();
  for (const step of blocked) {
    if (now.value - step.last.createdAt < 2000) continue; // it is about to start
    const group = byReason.get(step.last.reason) ?? { first: step, total: 0 };
    byReason.set(step.last.reason, { ...group, total: group.total + 1 });
  }
  if (byReason.size === 0) return null;
  return html`
    <div class="blocked-steps">
      <${Truncated}
        items=${[...byReason]}
        limit=${MAX_REASONS}
        noun="reason"
        row=${([reason, { first, total }]) => html`
          <p key=${reason}>
            <button class="link" onClick=${() => onSelectStep(first)}>${first.call}</button>
            ${total > 1 && ` and ${count(total - 1, "more step")}`}: <span class="wait">${reason}</span>
          </p>
        `}
      />
    </div>
  `;
}

const MAX_ANSWERS = 5;

/**
 * Lists who answered which question, and when.
 * @param {Props<{ answers: API["AnsweredInput"][] }>} props
 */
function Answered({ answers }) {
  if (answers.length === 0) return null;
  const newest = [...answers].sort((a, b) => (b.endedAt ?? 0) - (a.endedAt ?? 0));
  return html`
    <div class="answered">
      <${Truncated}
        items=${newest}
        limit=${MAX_ANSWERS}
        noun="answer"
        row=${(q) => html`
          <p key=${q.inputId}>
            <time class="muted">${timestamp(q.endedAt)}</time> ${userName(q.endedBy) || "someone"}${" "}
            ${
              q.status === "dismissed"
                ? "dismissed"
                : html`answered <b>${{ true: "Yes", false: "No" }[q.answer] ?? q.answer}</b> to`
            }${" "}
            <span class="muted">${q.question}</span>
          </p>
        `}
      />
    </div>
  `;
}

function Cause({ step, similarCount, total, model, onSelectStep }) {
  const { error, reason, status } = step.last;
  const frame = error?.frame;
  const cancelled = status === "cancelled" && /^cancelled/.test(reason ?? "") ? reason : "";
  const title = error
    ? errorText(error)
    : cancelled
      ? `C${cancelled.slice(1)}`
      : status === "cancelled"
        ? "Cancelled"
        : `${step.name} has no result`;
  const others = step.number === 1 && !step.client ? [...model.current].slice(1) : [];
  const batchFailures = batchFailuresText(others);
  const rerun = others.filter((s) => s.attempts.length > 1 && s.last.createdAt > step.to);
  const recovered = rerun.filter((s) => s.state === "completed").length;
  const subtitle = batchFailures
    ? `${batchFailures} failed. See the log for details.`
    : rerun.length > 0
      ? "Raised before steps were rerun"
      : similarCount > 1
        ? `The same error in ${similarCount.toLocaleString("en")} of ${count(total, `${step.name} call`)}, first in ${step.call}`
        : step.number === 1
          ? "In the workflow itself"
          : `In ${step.call}, step ${step.number}`;
  return html`
    <div class=${`outcome ${status}`}>
      <div>
        <h2>${title}</h2>
        ${
          error
            ? html`<p class="muted">${subtitle}</p>`
            : html`<p>${cancelled ? timestamp(step.to) : reason}</p>`
        }
        ${
          recovered > 0 &&
          html`
            <p>
              <span class="good">${count(recovered, "step")} succeeded later.</span> The workflow
              had already ended, so the run stays
              failed.${
                !model.metadata.valuesExpiredAt &&
                (model.metadata.resumes
                  ? " Use Retry from failure to complete the run."
                  : " Retrying reruns all of its steps.")
              }
            </p>
          `
        }
        ${
          frame &&
          html`
            <pre title=${frame.file}>
              <span class="muted">${shortFile(frame.file)}:${frame.line}</span>  ${frame.code}
            </pre>
          `
        }
      </div>
      <span class="buttons">
        ${error && html`<button onClick=${() => onSelectStep(step)}>Show step</button>`}
      </span>
    </div>
  `;
}

/** Applies to every run, so that a user who is going through their steps hides the result once. */
const resultHidden = signal(false);

/** @param {Props<{ last: API["Execution"] }>} props */
function Result({ workspace, last }) {
  const result = outcome(last.result);
  if (result?.type !== "value") return null;
  if (result.value.type === "raw" && result.value.data === null) {
    return html`<div class="outcome completed"><h2>Completed without a result</h2></div>`;
  }
  const stream = result.value.data?.type === "stream" && result.value.data.id;
  const open = !resultHidden.value;
  return html`
    <div class="outcome completed">
      <div>
        <h2>
          <button class="disclosure" aria-expanded=${open} onClick=${() => (resultHidden.value = open)}>
            Result <span class="muted">${open ? "Hide" : "Show"}</span>
          </button>
        </h2>
        ${
          open &&
          (stream
            ? html`<${Items} workspace=${workspace} id=${stream} />`
            : html`<${Value} value=${result.value} eager />`)
        }
      </div>
      ${open && html`<${Images} value=${result.value} />`}
    </div>
  `;
}
