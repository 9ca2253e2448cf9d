// What stands above a run: its workflow, how it stands, who and what it was started with, and what can be done with it.

import { insist, post, sentence } from "../api.js";
import { now } from "../connection.js";
import { withFact } from "../filter.js";
import { later } from "../toasts.js";
import { useLack } from "../permissions.js";
import { href } from "../router.js";
import { clock, count, due, duration } from "../format.js";
import { pretty } from "../values.js";
import { html, useState } from "../view.js";
import { mayForget } from "./confirm-rerun.js";
import { repairText } from "./repair.js";

const WORDS = {
  completed: "Completed in",
  failed: "Failed after",
  abandoned: "Given up after",
  cancelled: "Cancelled after",
  running: "Running for",
};

/** How the run stands, in a few words: how long it has worked, and apart from that how long it has waited. */
function Standing({ model }) {
  const step = model.root;
  const waited = step.waitedMs ?? 0;
  const took = (step.to || now.value) - model.from - waited;
  const text =
    step.state === "waiting"
      ? html`<b>Waiting for an answer</b>`
      : step.last.startsAt
        ? html`
          <b>Starts</b> ${due(step.last.startsAt)}, in${" "}
          ${duration(Math.max(0, step.last.startsAt - now.value))}
        `
        : step.state === "queued"
          ? html`<b>Queued for</b> ${duration(now.value - step.last.createdAt)}`
          : step.state === "running" && !model.summary.moves
            ? html`<b>Waiting for</b> ${duration(now.value - model.movedAt)}`
            : html`<b>${WORDS[step.state] ?? step.state}</b> ${duration(took)}`;
  return html`
    <span>${text}</span>
    ${
      waited >= 1000 &&
      html`
        <span title="Queued, or until its time came or a person answered">
          waited ${duration(waited)}
        </span>
      `
    }
  `;
}

const runsWith = (code) => href("runs", [], { q: withFact("", "version", code) });

/** The code that the workflow has run with: the version of a deployment, or the beginning of a digest of its files. */
function Code({ root }) {
  const last = root && Object.entries(root.executions).sort(([a], [b]) => b - a)[0][1];
  if (last?.deployment) {
    return html`
      <span
        title=${`Deployed ${clock(last.deployment.at)}${last.deployment.by ? ` by ${last.deployment.by}` : ""}`}
      >
        <a href=${runsWith(`${last.deployment.name}@${last.deployment.version}`)}>
          ${last.deployment.name} version ${last.deployment.version}
        </a>
      </span>
    `;
  }
  return (
    last?.files &&
    html`
      <span title="A digest of the files of the module: runs with the same one ran the same code">
        <a href=${runsWith(last.files.slice(0, 7))}>code ${last.files.slice(0, 7)}</a>
      </span>
    `
  );
}

export function Head({ workspace, run, model, version, root, failures }) {
  const step = model.root;
  const { counts, nodes, retried, repaired, warnings } = model.summary;
  const given = root?.arguments
    .map((v) => (v.type === "blob" ? "…" : pretty(v.data, v.references).replace(/\s+/g, " ")))
    .join(", ");
  const { parent, createdAt, createdBy, schedule, labels, priority } = model.facts;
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
        <b>${step.name}</b>
        ${root && html`<span class="given" title=${given}>(${given})</span>`}
        <code>${run}</code>
      </h1>
      <p class="facts">
        <${Standing} model=${model} version=${version} />
        <span>
          started ${clock(createdAt)}
          ${(createdBy?.name ?? schedule) && ` by ${createdBy?.name ?? `schedule ${schedule}`}`}
          ${
            step.rerunAt &&
            `, again ${clock(step.rerunAt)}${step.rerunBy ? ` by ${step.rerunBy}` : ""}`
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
        <${Code} root=${root} />
        ${
          priority !== undefined &&
          html`
            <span title="From 0 to 9. Runs with a higher one start first; the normal one is 5">
              priority ${priority}
            </span>
          `
        }
        ${Object.entries(labels ?? {})
          .map((pair) => pair.join("="))
          .map(
            (label) => html`
              <a key=${label} href=${href("runs", [], { q: withFact("", "label", label) })}>
                ${label}
              </a>
            `,
          )}
        ${
          (counts.failed > 0 || model.failures) &&
          model.steps.size > 1 &&
          html`
            <button
              class="link bad"
              aria-pressed=${model.failures}
              title="Shows the steps that have failed, or all"
              onClick=${failures}
            >
              ${
                counts.failed > 0
                  ? `${counts.failed.toLocaleString("en")} failed`
                  : "Show all steps"
              }
            </button>
          `
        }
        ${["running", "queued"].map(
          (s) =>
            counts[s] > 0 &&
            model.steps.size > 1 &&
            html`<span key=${s}>${counts[s].toLocaleString("en")} ${s}</span>`,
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
                  : `${repaired[0][0].name} repaired${repaired[0][1].by ? ` by ${repaired[0][1].by}` : ""}`
              }
            </span>
          `
        }
        ${retried > 0 && html`<span>${retried} retried</span>`}
      </p>
      ${[...warnings]
        .slice(0, 5)
        .map((text) => html`<p key=${text} class="wait run-warning" role="status">${text}</p>`)}
      <${Actions} workspace=${workspace} run=${run} model=${model} version=${version} />
    </header>
  `;
}

function Actions({ workspace, run, model }) {
  const [problem, setProblem] = useState("");
  const [busy, setBusy] = useState(false);
  const lack = useLack("submit");
  const step = model.root;
  const act = (ask) => async () => {
    setBusy(true);
    setProblem("");
    await ask().catch((error) => setProblem(sentence(error)));
    setBusy(false);
  };
  const cancel = act(() =>
    later(`Cancels ${step.name}`, () =>
      post("/api/cancel_execution", {
        workspaceId: workspace,
        executionId: `${run}:1:${step.last.number}`,
      }),
    ),
  );
  const resumes = model.facts.resumes && step.state !== "completed";
  const retry = act(async () => {
    const twice = resumes ? 0 : (model.summary.counts.completed ?? 0);
    if (
      twice > 0 &&
      !confirm(
        `The workflow begins anew, so ${count(twice, "step")} that succeeded will run once more. Go on?`,
      )
    ) {
      return;
    }
    if (!(await mayForget(workspace, run, 1))) return;
    await insist("/api/rerun_step", { workspaceId: workspace, stepId: `${run}:1` });
  });
  const off = busy || lack !== "";
  return html`
    <div class="actions">
      ${!step.over && html`<button disabled=${off} title=${lack} onClick=${cancel}>Cancel</button>`}
      ${
        step.over &&
        step.state !== "completed" &&
        html`
          <button
            class="primary"
            disabled=${off}
            onClick=${retry}
            title=${
              lack ||
              (resumes
                ? "Keeps the results of the steps that have succeeded"
                : "Runs all steps again. Workflows with durable=True or memo=True go on from the failure")
            }
          >
            ${resumes ? "Retry from failure" : "Retry"}
          </button>
        `
      }
      <a
        class="button"
        href=${href("compare", [run])}
        title="Side by side with the last run of the workflow that went well"
      >
        Compare
      </a>
      ${
        lack
          ? html`<button disabled title=${lack}>Run again…</button>`
          : html`
            <a class="button" href=${href("workflows", [step.module, step.name], { like: run })}>
              Run again…
            </a>
          `
      }
    </div>
    ${problem && html`<p class="problem" role="alert">${problem}</p>`}
  `;
}
