// Details of the selected step: its attempts, arguments and outcome.

import { now } from "../connection.js";
import { Copyable } from "../copy.js";
import { count, duration, timestamp, userName } from "../format.js";
import { useLive } from "../live.js";
import { EventKey, sentText } from "../pages/events.js";
import { useDeniedReason } from "../permissions.js";
import { href } from "../router.js";
import { Truncated } from "../truncated.js";
import { html } from "../view.js";
import { Assets } from "./assets.js";
import { callCountText, countStates, stateCountsText } from "./calls.js";
import { isFailed } from "./causes.js";
import { outcome, useDetails } from "./details.js";
import { repairText } from "./repair.js";
import { usageText } from "./usage.js";
import { Failure, Images, StreamLink, Value } from "./value.js";

const MAX_ATTEMPTS = 20;
const MAX_STREAMS = 20;
const MAX_EVENTS = 20;

/** Returns the step that represents a group: the first that failed, or else the slowest. */
export function representative(item, model, time) {
  if (!item.steps) return item;
  const steps = model.withoutSuperseded(item.steps);
  const elapsed = (s) => (s.from ? (s.to || time) - s.from : 0);
  return steps.find(isFailed) ?? steps.reduce((a, b) => (elapsed(b) > elapsed(a) ? b : a));
}

/** item is the selected step or group, and step represents it. */
export function Inspector({ run, path, model, item, step }) {
  const { doc, problem } = useDetails(path, step);
  // Streams can stay open after the result.
  const writing = Object.values(step.streams).some(
    (state) => state === "open" || state === "paused",
  );
  const liveDoc = useLive(step.finished && !writing ? "" : `${path}/${step.number}`, 3000).value;
  const canReadSource = useDeniedReason("worker") === "";
  const typical = model.typical?.[`${step.module}/${step.name}`];
  const steps = model.withoutSuperseded(item.steps ?? [item]);
  const prefix = !item.steps
    ? ""
    : step.state === "failed" || step.state === "abandoned"
      ? "First failure: "
      : "Slowest: ";
  return html`
    <section class="inspector" aria-label="Selected step">
      <h2>
        ${item.name}${(item.steps || item.items) && ` ${callCountText(steps)}`}
      </h2>
      ${(item.steps || item.items) && html`<p>${stateCountsText(countStates(steps))}</p>`}
      <p class="muted">
        ${prefix}${step.module} · step ${step.number}
        ${
          step.fromBatch &&
          ` · item ${step.fromBatch.index} of a map, first called in step ${step.fromBatch.batch}`
        }
      </p>
      <h3>Attempts</h3>
      ${
        typical &&
        html`<p class="muted">usually ${duration(typical.medianMs)} in recent successful runs</p>`
      }
      <${Truncated}
        items=${step.attempts}
        limit=${MAX_ATTEMPTS}
        noun="attempt"
        fromEnd
        row=${(a) => html`
          <${Attempt}
            key=${a.number}
            attempt=${a}
            source=${canReadSource && a.assignedAt && href("source", [run, step.number], { attempt: a.number })}
            usage=${(liveDoc ?? doc)?.executions[a.number]?.used}
          />
        `}
      />
      ${problem && html`<p class="problem">${problem}</p>`}
      ${(liveDoc ?? doc) && html`<${Details} doc=${liveDoc ?? doc} />`}
      ${
        step.replacedBy &&
        html`<p class="muted">A rerun repeated this call as step ${step.replacedBy}.</p>`
      }
      ${
        step.state === "failed" &&
        !step.replacedBy &&
        !step.sent &&
        !step.valuesExpiredAt &&
        html`
          <h3>Debug it on your machine</h3>
          <${Copyable} text=${`coflux fix ${run}:${step.number}`} />
        `
      }
    </section>
  `;
}

/** @param {Props<{ attempt: API["ShortAttempt"] }>} props */
function Attempt({ attempt: a, source, usage }) {
  const elapsed = a.assignedAt
    ? duration((a.completedAt ?? now.value) - a.assignedAt)
    : `${a.completedAt ? "" : "since "}${timestamp(a.createdAt)}`;
  return html`
    <p class="attempt">
      <i class=${`state ${a.status}`} title=${a.status}></i>
      <b>#${a.number}</b>${" "}
      <span>
        ${elapsed}${a.node && ` on ${a.node}`}${a.by && !a.repair && `, run again by ${userName(a.by)}`}
      </span>
      <span class=${a.status === "failed" ? "bad" : ""}>
        ${
          a.error
            ? a.error.type
                .split(".")
                .pop()
                ?.replace(/^internal$/, "failed")
            : a.status === "completed"
              ? ""
              : (a.reason ?? a.status)
        }
      </span>
      ${source && html`<a href=${source} aria-label=${`Source of attempt ${a.number}`}>Source</a>`}
      ${
        a.silentSince &&
        html`<span class="wait">node unreachable since ${timestamp(a.silentSince)}</span>`
      }
    </p>
    ${a.repair && html`<p class="wait">${repairText(a)}</p>`}
    ${usage && html`<p class="usage muted">${usageText(usage)}</p>`}
  `;
}

/** @param {Props<{ doc: API["Step"] }>} props */
function Details({ doc }) {
  const executions = Object.values(doc.executions);
  const last = executions[executions.length - 1];
  const result = outcome(last.result);
  const lastFailure =
    result?.type === "error"
      ? result
      : executions.map((e) => outcome(e.result)).findLast((r) => r?.type === "error");
  const linked = last.result && "execution" in last.result && last.result.execution;
  const written = Object.entries(doc.streams ?? {});
  const consumed = last.result
    ? []
    : Object.values(last.dependencies).filter((d) => "streamId" in d);
  // Returned files are shown with the result.
  const returned = new Set(result?.value?.references.map((r) => r.assetId));
  const otherFiles = Object.entries(last.assets).filter(([id]) => !returned.has(id));
  const checkpoints = Object.entries(doc.checkpoints ?? {});
  return html`
    ${result?.type === "error" && html`<h3>Error</h3><${Failure} error=${result.error} />`}
    ${
      linked &&
      html`
        <h3>
          ${{ cached: "Cached result", spawned: "Runs as", deferred: "Continued by" }[last.result?.type ?? ""]}
        </h3>
        <p>
          <a href=${href("run", [linked.executionId.split(":")[0]])}>
            ${linked.module}/${linked.target} ${linked.executionId}
          </a>
        </p>
      `
    }
    ${
      doc.arguments.length > 0 &&
      html`<h3>Arguments</h3>${doc.arguments.map((v, i) => html`<${Value} key=${i} value=${v} />`)}`
    }
    ${
      result?.type === "value" &&
      doc.stepNumber !== 1 &&
      html`
        <h3>Result</h3>
        <${Value} key=${last.executionId} value=${result.value} />
        <${Images} value=${result.value} />
      `
    }
    ${
      written.length > 0 &&
      html`
        <h3>Streams</h3>
        <${Truncated}
          items=${written}
          limit=${MAX_STREAMS}
          noun="stream"
          row=${([id, s]) => html`
            <${StreamLink} key=${id} id=${id}>
              <span class="muted"> ${count(s.length, "item")}, ${s.state}</span>
            <//>
          `}
        />
      `
    }
    ${
      consumed.length > 0 &&
      html`
        <h3>Reads</h3>
        ${consumed.map((d) => html`<${StreamLink} key=${d.streamId} id=${d.streamId} />`)}
      `
    }
    ${doc.events && html`<${EventWaits} waits=${doc.events} />`}
    ${
      checkpoints.length > 0 &&
      html`
        <h3>Checkpoints</h3>
        ${checkpoints.map(
          ([name, value]) => html`<p key=${name}>${name}</p><${Value} value=${value} />`,
        )}
      `
    }
    ${
      otherFiles.length > 0 &&
      html`<h3>Files</h3><${Assets} assets=${Object.fromEntries(otherFiles)} />`
    }
    ${
      lastFailure &&
      lastFailure !== result &&
      html`<h3>Latest error</h3><${Failure} error=${lastFailure.error} />`
    }
  `;
}

/**
 * Lists a step's latest event waits and their outcomes.
 * @param {Props<{ waits: API["EventWait"][] }>} props
 */
function EventWaits({ waits }) {
  const status = (w) =>
    ({
      received: w.sentAt && `sent ${sentText(w)}`,
      timeout: `timed out ${timestamp(w.deadline)}`,
    })[w.status] ?? `waiting${w.deadline ? ` until ${timestamp(w.deadline)}` : ""}`;
  return html`
    <h3>Events</h3>
    <${Truncated}
      items=${waits}
      limit=${MAX_EVENTS}
      noun="recent wait"
      fromEnd
      row=${(w) => html`
        <p><${EventKey} name=${w.key} /> <span class="muted">${status(w)}</span></p>
        ${w.value && html`<${Value} key=${w.eventId} value=${w.value} />`}
      `}
    />
  `;
}
