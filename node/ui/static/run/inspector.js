// What is known of the selected step: its attempts, arguments and outcome.

import { insist, sentence } from "../api.js";
import { now } from "../connection.js";
import { Copyable } from "../copy.js";
import { useLive } from "../live.js";
import { useLack } from "../permissions.js";
import { href } from "../router.js";
import { clock, count, duration } from "../format.js";
import { html, useState } from "../view.js";
import { stands } from "./causes.js";
import { outcome, useDetails } from "./details.js";
import { mayForget } from "./confirm-rerun.js";
import { times } from "./model.js";
import { Repair, repairText } from "./repair.js";
import { usedText } from "./usage.js";
import { Assets, Failure, Images, StreamLink, Value } from "./value.js";

const LISTED = 20; // streams

/** The step that stands for equal ones: the first that has failed, or else the slowest. */
function representative(item, time) {
  if (!item.steps) return item;
  const took = (s) => (s.from ? (s.to || time) - s.from : 0);
  return item.steps.find(stands) ?? item.steps.reduce((a, b) => (took(b) > took(a) ? b : a));
}

export function Inspector({ workspace, run, path, model, item }) {
  const step = representative(item, now.peek());
  const { doc, problem } = useDetails(path, step);
  const writes = Object.values(step.streams).some(
    (state) => state === "open" || state === "paused",
  ); // perhaps after its result
  const going = useLive(step.over && !writes ? "" : `${path}/${step.number}`, 3000).value;
  const usual = model.usual?.[`${step.module}/${step.name}`];
  const kind = !item.steps
    ? ""
    : step.state === "failed" || step.state === "abandoned"
      ? "The first that failed: "
      : "The slowest of them: ";
  return html`
    <section class="inspector" aria-label="Selected step">
      <h2>${item.name}${(item.steps || item.items) && ` ${times(item.steps ?? [item])}`}</h2>
      <p class="quiet">
        ${kind}${step.module} · step ${step.number}
        ${
          step.fromBatch &&
          ` · item ${step.fromBatch.index} of a map, first called in step ${step.fromBatch.batch}`
        }
      </p>
      <h3>Attempts</h3>
      ${
        usual &&
        html`<p class="quiet">usually ${duration(usual.medianMs)}, in the latest good runs</p>`
      }
      ${step.attempts.slice(-20).map(
        (a) => html`
          <${Attempt}
            key=${a.number}
            attempt=${a}
            used=${(going ?? doc)?.executions[a.number]?.used}
          />
        `,
      )}
      ${problem && html`<p class="problem">${problem}</p>`}
      ${(going ?? doc) && html`<${Details} doc=${going ?? doc} />`}
      ${
        step.replacedBy &&
        html`<p class="quiet">A rerun has made this call again, as step ${step.replacedBy}.</p>`
      }
      ${
        step.state === "failed" &&
        !step.replacedBy &&
        html`
          <h3>Debug it on your machine</h3>
          <${Copyable} text=${`coflux fix ${run}:${step.number}`} />
        `
      }
      ${
        step.over &&
        !step.replacedBy &&
        html`<${Again} workspace=${workspace} run=${run} step=${step} />`
      }
      ${
        (going ?? doc) &&
        !step.replacedBy &&
        html`
          <${Repair}
            key=${step.number}
            workspace=${workspace}
            run=${run}
            step=${step}
            doc=${going ?? doc}
          />
        `
      }
    </section>
  `;
}

function Attempt({ attempt: a, used }) {
  const took = a.assignedAt
    ? duration((a.completedAt ?? now.value) - a.assignedAt)
    : `${a.repair?.handedIn ? "" : "since "}${clock(a.createdAt)}`;
  return html`
    <p class="attempt">
      <i class=${`state ${a.status}`} title=${a.status}></i>
      <b>#${a.number}</b>${" "}
      <span>
        ${took}${a.node && ` on ${a.node}`}${a.by && !a.repair && `, run again by ${a.by}`}
      </span>
      <span class=${a.status === "failed" ? "bad" : ""}>
        ${
          a.error
            ? a.error.type
                .split(".")
                .pop()
                .replace(/^internal$/, "failed")
            : a.status === "completed"
              ? ""
              : (a.reason ?? a.status)
        }
      </span>
      ${
        a.silentSince &&
        html`<span class="wait">out of contact since ${clock(a.silentSince)}</span>`
      }
    </p>
    ${a.repair && html`<p class="wait">${repairText(a)}</p>`}
    ${used && html`<p class="used-by quiet">${usedText(used)}</p>`}
  `;
}

function Details({ doc }) {
  const last = Object.entries(doc.executions).sort(([a], [b]) => b - a)[0][1];
  const result = outcome(last.result);
  const failed =
    result?.type === "error"
      ? result
      : Object.values(doc.executions)
          .map((e) => outcome(e.result))
          .findLast((r) => r?.type === "error");
  const called = last.result?.execution;
  const written = Object.entries(doc.streams ?? {});
  const read = last.result
    ? []
    : Object.values(last.dependencies).filter((d) => d.type === "stream");
  const kept = Object.entries(doc.checkpoints ?? {});
  return html`
    ${result?.type === "error" && html`<h3>Error</h3><${Failure} error=${result.error} />`}
    ${
      called &&
      html`
        <h3>
          ${{ cached: "Taken from the cache", spawned: "Runs as", deferred: "Continued by" }[last.result.type]}
        </h3>
        <p>
          <a href=${href("run", [called.executionId.split(":")[0]])}>
            ${called.module}/${called.target} ${called.executionId}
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
        ${written.slice(0, LISTED).map(
          ([id, s]) => html`
            <${StreamLink} key=${id} id=${id}>
              <span class="quiet"> ${count(s.length, "item")}, ${s.state}</span>
            <//>
          `,
        )}
        ${written.length > LISTED && html`<p class="quiet">and ${written.length - LISTED} more</p>`}
      `
    }
    ${
      read.length > 0 &&
      html`
        <h3>Reads</h3>
        ${read.map((d) => html`<${StreamLink} key=${d.streamId} id=${d.streamId} />`)}
      `
    }
    ${
      kept.length > 0 &&
      html`
        <h3>Checkpoints</h3>
        ${kept.map(([name, value]) => html`<p key=${name}>${name}</p><${Value} value=${value} />`)}
      `
    }
    ${
      Object.keys(last.assets).length > 0 && html`<h3>Files</h3><${Assets} assets=${last.assets} />`
    }
    ${
      failed && failed !== result && html`<h3>Latest error</h3><${Failure} error=${failed.error} />`
    }
  `;
}

function Again({ workspace, run, step }) {
  const [said, setSaid] = useState("");
  const lack = useLack("submit");
  const mixed = step.items > 1 && step.state === "completed" && step.failedItems > 0;
  const agreed = () =>
    !mixed ||
    confirm(
      "This runs all items of the batch again, including those that have succeeded. To run only a failed item, select its own step. Continue?",
    );
  const start = async () =>
    agreed() &&
    (await mayForget(workspace, run, step.number)) &&
    insist("/api/rerun_step", { workspaceId: workspace, stepId: `${run}:${step.number}` }).then(
      () => setSaid(""),
      (error) => setSaid(sentence(error)),
    );
  return html`
    <p class="again">
      <button
        onClick=${start}
        disabled=${lack !== ""}
        title=${lack || "Runs only this step once more; steps that have used its result keep it"}
      >
        Run this step again
      </button>
    </p>
    ${said && html`<p class="problem" role="alert">${said}</p>`}
  `;
}
