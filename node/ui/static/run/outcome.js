// The card at the top of a run: why it has failed, what it waits for, or what came out. Below it stands what people have answered.

import { now } from "../connection.js";
import { useLive } from "../live.js";
import { Question } from "../pages/questions.js";
import { href } from "../router.js";
import { clock, count, duration } from "../format.js";
import { html } from "../view.js";
import { Again } from "./rerun-steps.js";
import { outcome } from "./details.js";
import { Items } from "./streams.js";
import { Assets, Images, Value, errorText, shortFile } from "./value.js";

/** root is the document of step 1, null until it is read. choose(step) selects a step in the timeline. */
export function Answer(all) {
  return [html`<${Main} ...${all} />`, html`<${Answered} all=${all.model.summary.answered} />`];
}

function Main({ workspace, run, model, root, choose }) {
  const questions = model.summary.questions;
  if (questions.length > 0) {
    return questions.slice(0, 3).map(
      (id) => html`
        <div key=${id} class="answer waiting">
          <${Question} id=${id} run=${{ runId: run }} done=${() => {}} />
        </div>
      `,
    );
  }
  const step = model.root;
  if (!step.over && model.complete && !model.summary.moves && !step.last.startsAt) {
    return html`<${Stuck} workspace=${workspace} run=${run} model=${model} choose=${choose} />`;
  }
  const cause = model.cause;
  if (cause) {
    return html`
      <${Cause} workspace=${workspace} run=${run} ...${cause} model=${model} choose=${choose} />
    `;
  }
  if (!step.over || !root) return null;
  return html`<${Result} workspace=${workspace} last=${Object.values(root.executions).at(-1)} />`;
}

/** Why nothing goes on, as the node explains it. */
function Stuck({ workspace, run, model, choose }) {
  const causes =
    useLive(
      `/api/why?${new URLSearchParams({ workspaceId: workspace, runId: run })}`,
      3000,
    ).value?.causes.filter((c) => c.kind !== "question") ?? [];
  const rest = now.value - model.movedAt;
  if (causes.length === 0 || rest < 2000) return null; // something begins, or has just begun
  const step = model.steps.get(Number(causes[0].executionId?.split(":")[1]));
  return html`
    <div class="answer waiting">
      <div>
        <h2>
          ${
            model.root.state === "queued"
              ? "Cannot start yet"
              : `Nothing has moved for ${duration(rest)}`
          }
        </h2>
        ${causes.map(
          (c) => html`<p key=${c.sentence}>${c.sentence.replace(/^\S+:\d+ \S+\//, "")}</p>`,
        )}
      </div>
      <span class="buttons">
        ${
          step &&
          step.number > 1 &&
          html`<button onClick=${() => choose(step)}>Show the step</button>`
        }
        <a class="button" href=${href("nodes")}>Nodes</a>
      </span>
    </div>
  `;
}

const LISTED = 5; // answers

/** What people have answered: who, what and when. */
function Answered({ all }) {
  if (all.length === 0) return null;
  const newest = [...all].sort((a, b) => b.endedAt - a.endedAt);
  return html`
    <div class="answered">
      ${newest.slice(0, LISTED).map(
        (q) => html`
          <p key=${q.inputId}>
            <time class="quiet">${clock(q.endedAt)}</time> ${q.endedBy || "somebody"}${" "}
            ${
              q.status === "dismissed"
                ? "did not answer"
                : html`answered <b>${{ true: "Yes", false: "No" }[q.answer] ?? q.answer}</b> to`
            }${" "}
            <span class="quiet">${q.question}</span>
          </p>
        `,
      )}
      ${
        all.length > LISTED &&
        html`<p class="quiet">and ${count(all.length - LISTED, "earlier answer")}</p>`
      }
    </div>
  `;
}

function Cause({ workspace, run, step, like, same, all, model, choose }) {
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
  const others = step.number === 1 ? [...model.steps.values()].slice(1) : [];
  const inBatches = others.reduce((n, s) => n + s.failedItems, 0);
  const mended = others.filter(
    (s) => s.state === "completed" && s.attempts.length > 1 && s.last.createdAt > step.to,
  ).length;
  const where =
    inBatches > 0
      ? `${count(inBatches, "item")} of a map failed within batches. The log names each of them.`
      : mended > 0
        ? "Before steps were run again"
        : same > 1
          ? `The same error in ${same} of ${count(all, `${step.name} ${step.fromBatch ? "call" : "step"}`)}, first in ${step.call}`
          : step.number === 1
            ? "In the workflow itself"
            : `In ${step.call}, step ${step.number}`;
  return html`
    <div class=${`answer ${status}`}>
      <div>
        <h2>${title}</h2>
        ${
          error
            ? html`<p class="quiet">${where}</p>`
            : html`<p>${cancelled ? clock(step.to) : reason}</p>`
        }
        ${
          mended > 0 &&
          html`
            <p>
              <span class="good">${count(mended, "step")} succeeded since.</span> The workflow had
              ended by then, so the run stays
              failed.${
                model.facts.resumes
                  ? " Retry from failure completes it."
                  : " Retry would run all of its steps again."
              }
            </p>
          `
        }
        ${
          frame &&
          html`
            <pre title=${frame.file}>
              <span class="quiet">${shortFile(frame.file)}:${frame.line}</span>  ${frame.code}
            </pre>
          `
        }
      </div>
      <span class="buttons">
        ${same > 1 && html`<${Again} workspace=${workspace} run=${run} steps=${like} />`}
        ${error && html`<button onClick=${() => choose(step)}>Show the step</button>`}
      </span>
    </div>
  `;
}

function Result({ workspace, last }) {
  const result = outcome(last.result);
  if (result?.type !== "value") return null;
  const files = Object.fromEntries(
    result.value.references.filter((r) => r.type === "asset").map((r) => [r.assetId, r.asset]),
  );
  const nothing = result.value.type === "raw" && result.value.data === null;
  const listed =
    result.value.data?.type === "ref" &&
    result.value.references.length === 1 &&
    result.value.references[0].type === "asset"; // below, with its files
  const stream = result.value.data?.type === "stream" && result.value.data.id;
  return html`
    <div class="answer completed">
      <div>
        <h2>${nothing ? "Completed without a result" : "Result"}</h2>
        ${
          stream
            ? html`<${Items} workspace=${workspace} id=${stream} />`
            : !nothing && !listed && html`<${Value} value=${result.value} wanted />`
        }
        <${Assets} assets=${files} />
      </div>
      <${Images} value=${result.value} />
    </div>
  `;
}
