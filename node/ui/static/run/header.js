// The header of a run: its workflow, status, initiator, arguments and actions.

import { Commit } from "../code.js";
import { now } from "../connection.js";
import { withTerm } from "../filter.js";
import { count, dueTime, duration, timestamp, userName } from "../format.js";
import { useDeniedReason } from "../permissions.js";
import { href } from "../router.js";
import { Truncated } from "../truncated.js";
import { valueText } from "../values.js";
import { html } from "../view.js";
import { countStates } from "./calls.js";
import { repairText } from "./repair.js";

const MAX_WARNINGS = 5;
const ONLY_ADVICE = /^.*'coflux failures resolve .*$/; // the card of the unknown outcome replaces it

const STATE_LABELS = {
  completed: "Completed in",
  failed: "Failed after",
  abandoned: "Abandoned after",
  cancelled: "Cancelled after",
  running: "Running for",
};

/** A run's status, with its execution time and wait time shown separately. */
function Status({ model }) {
  const step = model.root;
  const waited = step.waitedMs ?? 0;
  const elapsed = (step.to || now.value) - model.from - waited;
  const { cleanupDeadline } = step.last;
  const cleanup =
    cleanupDeadline &&
    html`<b>Cleaning up</b> for at most ${duration(Math.max(0, cleanupDeadline - now.value))}`;
  const text =
    step.state === "waiting"
      ? html`<b>Waiting for an answer</b>`
      : step.waitsFor.length > 0
        ? html`<b>Waiting for an event</b>`
        : step.last.startsAt
          ? html`
          <b>Starts</b> ${dueTime(step.last.startsAt)}, in${" "}
          ${duration(Math.max(0, step.last.startsAt - now.value))}
        `
          : step.state === "queued"
            ? html`<b>Queued for</b> ${duration(now.value - step.last.createdAt)}`
            : step.state === "running" && step.client
              ? html`<b>Connected for</b> ${duration(elapsed)}`
              : html`<b>${STATE_LABELS[step.state] ?? step.state}</b> ${duration(elapsed)}`;
  return html`
    <span>${cleanup ?? text}</span>
    ${
      waited >= 1000 &&
      html`
        <span title="Time spent queued, or waiting for its start time or an answer">
          waited ${duration(waited)}
        </span>
      `
    }
  `;
}

const versionHref = (code) => href("runs", [], { q: withTerm("", "version", code) });

/**
 * The code that the workflow ran: a deployment version, or a short digest of its files.
 * @param {Props<{ root: API["Step"] }>} props
 */
function Code({ root }) {
  // An attempt that has released its process has not run any code.
  const last = root && Object.values(root.executions).findLast((e) => e.deployment || e.files);
  if (last?.deployment) {
    return html`
      <span
        title=${`Deployed ${timestamp(last.deployment.at)}${last.deployment.by ? ` by ${userName(last.deployment.by)}` : ""}`}
      >
        <a href=${versionHref(`${last.deployment.name}@${last.deployment.version}`)}>
          ${last.deployment.name} version ${last.deployment.version}
        </a>
      </span>
      <${Commit} git=${last.deployment.git} />
    `;
  }
  return (
    last?.files &&
    html`
      <span title="A digest of the module's files. Runs with the same digest ran the same code">
        <a href=${versionHref(last.files.slice(0, 7))}>code ${last.files.slice(0, 7)}</a>
      </span>
    `
  );
}

/**
 * children are the actions.
 * @param {Props<{ model: import("./model.js").Model, root: API["Step"] }>} props
 */
export function Header({ run, model, version, root, onToggleFailures, children }) {
  const step = model.root;
  const canReadSource = useDeniedReason("worker") === "";
  const { nodes, repaired, warnings } = model.summary;
  // The status already covers the workflow itself.
  const called = [...model.current].slice(1);
  const counts = countStates(called);
  const retried = called.filter((s) => s.retried).length;
  const failed = model.failures.includes(step) ? 0 : model.failedCalls;
  const argumentsText = root?.arguments
    .map((v) => valueText(v, "…").replace(/\s+/g, " "))
    .join(", ");
  const { parent, createdAt, createdBy, schedule, labels, priority, refresh, valuesExpiredAt } =
    model.metadata;
  return html`
    <header>
      <p class="crumb">
        <a href=${href("runs")}>Runs</a> /${" "}
        <a href=${href("runs", [], { q: `workflow:${step.name}` })}>${step.module}</a>
        ${
          parent &&
          html`
            ${" "}· called by${" "}
            <a href=${href("run", [parent.executionId.split(":")[0]])}>${parent.target}</a>
          `
        }
      </p>
      <h1>
        <i class=${`state ${step.state}`}></i>
        <b>${model.name}</b>
        ${root && !step.client && html`<span class="run-arguments" title=${argumentsText}>(${argumentsText})</span>`}
        <code>${run}</code>
      </h1>
      <p class="metadata">
        <${Status} model=${model} version=${version} />
        <span>
          started ${timestamp(createdAt)}
          ${(createdBy?.name ?? schedule) && ` by ${userName(createdBy?.name) ?? `schedule ${schedule}`}`}
          ${
            step.rerunAt &&
            `, rerun ${timestamp(step.rerunAt)}${step.rerunBy ? ` by ${userName(step.rerunBy)}` : ""}`
          }
        </span>
        <span>${model.complete ? count(model.steps.size, "step") : "loading steps…"}</span>
        ${
          nodes.size > 0 &&
          html`
            <span title=${[...nodes].sort().join(", ")}>
              ${nodes.size === 1 ? `on ${[...nodes][0]}` : count(nodes.size, "node")}
            </span>
          `
        }
        ${(step.client || step.sent) && html`<span>from a notebook or script</span>`}
        <${Code} root=${root} />
        ${canReadSource && root && Object.values(root.executions).some((e) => e.deployment) && html`<a href=${href("source", [run, 1])}>Source</a>`}
        ${
          priority !== undefined &&
          html`
            <span title="From 0 to 9. Runs with a higher priority start first; the default is 5">
              priority ${priority}
            </span>
          `
        }
        ${
          refresh &&
          html`
            <span title="The run ignores cached results and replaces them">
              refreshes ${refresh.tasks?.join(", ") ?? "all cached results"}
            </span>
          `
        }
        ${Object.entries(labels ?? {})
          .map((pair) => pair.join("="))
          .map(
            (label) => html`
              <a key=${label} href=${href("runs", [], { q: withTerm("", "label", label) })}>
                ${label}
              </a>
            `,
          )}
        ${
          (failed > 0 || model.onlyFailures) &&
          model.steps.size > 1 &&
          html`
            <button
              class="link bad"
              aria-pressed=${model.onlyFailures}
              title="Shows only the steps in which errors were raised"
              onClick=${onToggleFailures}
            >
              ${failed > 0 ? count(failed, model.root.state === "completed" ? "failed task" : "failed call") : "Show all steps"}
            </button>
          `
        }
        ${["running", "queued"].map(
          (s) =>
            counts[s] > 0 && html`<span key=${s}>${counts[s].toLocaleString("en")} ${s}</span>`,
        )}
        ${
          repaired.length > 0 &&
          html`
            <span
              class="wait"
              title=${repaired.map(([s, a]) => `${s.name}: ${repairText(a)}`).join("\n")}
            >
              ${
                repaired.length > 1
                  ? count(repaired.length, "repair")
                  : `${repaired[0][0].name} repaired${repaired[0][1].by ? ` by ${userName(repaired[0][1].by)}` : ""}`
              }
            </span>
          `
        }
        ${retried > 0 && html`<span>${retried.toLocaleString("en")} retried</span>`}
      </p>
      ${
        valuesExpiredAt &&
        html`
          <p class="muted run-warning" role="status">
            Large values and files expired at ${timestamp(valuesExpiredAt)},${" "}
            so this run cannot be rerun or repaired.${" "}
            <a class="inline" href=${href("storage")}>Storage settings</a>
          </p>
        `
      }
      <${Truncated}
        items=${[...warnings].filter((text) => !ONLY_ADVICE.test(text))}
        limit=${MAX_WARNINGS}
        noun="warning"
        row=${(text) => html`<p key=${text} class="wait run-warning" role="status">${text}</p>`}
      />
      ${children}
    </header>
  `;
}
