// The run view: the outcome, the timeline of steps, the selected step and the output.

import { get, topic, withQuery } from "../api.js";
import { now } from "../connection.js";
import { useLive } from "../live.js";
import { Log } from "../log/log.js";
import { href, pageTitle, updateQuery } from "../router.js";
import { Actions } from "../run/actions.js";
import { findUnhandled } from "../run/causes.js";
import { useDetails } from "../run/details.js";
import { Files } from "../run/files.js";
import { Graph } from "../run/graph.js";
import { Header } from "../run/header.js";
import { Inspector, representative } from "../run/inspector.js";
import { Metrics } from "../run/metrics.js";
import { Outcome } from "../run/outcome.js";
import { Streams } from "../run/streams.js";
import { Timeline } from "../run/timeline.js";
import { useRun } from "../run/use-run.js";
import { html, useEffect, useState } from "../view.js";

/** The tabs. The first is the default. */
const TABS = {
  "": "Steps",
  graph: "Graph",
  streams: "Streams",
  metrics: "Metrics",
  files: "Files",
};

export function Run({ workspace, parts: [run], query }) {
  const tab = query.tab in TABS ? query.tab : "";
  const { path, model, changed, problem } = useRun(workspace, run);
  const [item, select] = useState(null);
  // In a single-step run, clicking the row toggles its details.
  const [showDetails, setShowDetails] = useState(false);
  // The model is mutated in place, so children need a changing prop to re-render.
  const version = changed.value;
  const step = model.root;
  const root = useDetails(path, step).doc;
  const unknown = useUnknownEffects(workspace, run, model);
  const typical = useLive(
    step &&
      `/api/usual?${new URLSearchParams({ workspaceId: workspace, workflow: `${step.module}/${step.name}` })}`,
    step?.finished ? 3_600_000 : 60_000,
  ).value;
  useEffect(() => {
    pageTitle.value = step ? `${model.name} ${step.state}` : "";
    return () => {
      pageTitle.value = "";
    };
  }, [step?.name, step?.state]);
  useEffect(() => watchWhileHidden(workspace, run, model), [path, step?.state]);
  useShortcuts();
  useEffect(() => {
    if (!model.complete || item) return;
    select(model.reveal(model.cause?.step ?? findUnhandled(model.current, model.metadata) ?? step));
  }, [model.complete, step?.finished]);
  // After a successful retry, the failure that was selected no longer describes the run.
  useEffect(() => {
    if (!step?.rerunAt || step.state !== "completed") return;
    const selected = item && representative(item, model, now.peek());
    if (["failed", "abandoned"].includes(selected?.state)) select(model.reveal(step));
  }, [step?.rerunAt, step?.state]);
  // The item selected in the graph may not have a row in the timeline yet.
  useEffect(() => {
    if (tab !== "" || !item || model.rows().some((row) => row.item === item)) return;
    select(model.reveal(representative(item, model, now.peek())));
    changed.value++;
  }, [tab]);
  if (!step || problem) {
    return html`
      <div class="page">
        ${
          problem
            ? html`
              <h1>${run}</h1>
              <p class="problem" role="alert">${problem}</p>
              <p><a href=${href("runs")}>Go to runs</a></p>
            `
            : html`<p class="muted">Loading…</p>`
        }
      </div>
    `;
  }
  const revealStep = (target) => {
    updateQuery({ tab: "", stream: "" });
    setShowDetails(true);
    select(model.reveal(target));
  };
  model.typical = typical?.tasks;
  const toggleFailures = () => {
    updateQuery({ tab: "", stream: "" });
    model.onlyFailures = !model.onlyFailures;
    changed.value++;
  };
  const tabs = html`
    <nav class="tabs" aria-label="Run views">
      ${Object.entries(TABS).map(
        ([name, title]) => html`
          <button
            key=${name}
            aria-current=${name === tab ? "page" : null}
            onClick=${() => updateQuery({ tab: name, stream: "" })}
          >
            ${title}
          </button>
        `,
      )}
    </nav>
  `;
  // In a single-step run, the output matters most.
  const singleStep = model.complete && model.steps.size === 1 && tab === "";
  const compact = singleStep && !showDetails;
  const selectedStep = item && representative(item, model, now.peek());
  return html`
    <div class=${`run ${compact ? "compact" : ""}`}>
      <${Header}
        run=${run}
        model=${model}
        version=${version}
        root=${root}
        onToggleFailures=${toggleFailures}
      >
        <${Actions}
          workspace=${workspace}
          run=${run}
          path=${path}
          model=${model}
          version=${version}
          selected=${selectedStep}
          unknown=${unknown.effects}
        />
      <//>
      <div class="outcome-area">
        <${Outcome}
          workspace=${workspace}
          run=${run}
          model=${model}
          version=${version}
          root=${root}
          unknown=${unknown}
          onSelectStep=${revealStep}
        />
      </div>
      <div key=${step.valuesExpiredAt} class=${`middle ${{ metrics: "one-column", files: "two-columns", streams: "two-columns" }[tab] ?? ""}`}>
        ${
          tab === "graph"
            ? html`
              <${Graph}
                model=${model}
                version=${version}
                tabs=${tabs}
                selected=${item}
                select=${select}
              />
            `
            : tab === "streams"
              ? html`
                <${Streams}
                  workspace=${workspace}
                  model=${model}
                  version=${version}
                  tabs=${tabs}
                  selectedId=${query.stream}
                />
              `
              : tab === "metrics"
                ? html`<${Metrics} run=${run} path=${path} model=${model} tabs=${tabs} />`
                : tab === "files"
                  ? html`<${Files} model=${model} version=${version} tabs=${tabs} />`
                  : html`
                    <${Timeline}
                      model=${model}
                      changed=${changed}
                      tabs=${tabs}
                      selected=${item}
                      select=${
                        singleStep
                          ? (row) => {
                              select(row);
                              setShowDetails(compact);
                            }
                          : select
                      }
                    />
                  `
        }
        ${
          item &&
          !compact &&
          (tab === "" || tab === "graph") &&
          html`
            <${Inspector}
              run=${run}
              path=${path}
              model=${model}
              item=${item}
              step=${selectedStep}
              version=${version}
            />
          `
        }
      </div>
      <${Log} run=${run} model=${model} item=${item} />
    </div>
  `;
}

/**
 * Polls the unknown outcomes of a run that has unsuccessful steps. Keys change outside of its stream.
 * @param {string} workspace
 * @param {string} run
 * @param {import("../run/model.js").Model} model
 */
function useUnknownEffects(workspace, run, model) {
  const { failed, abandoned, cancelled } = model.root ? model.summary.counts : {};
  const path = topic("workspaces", workspace, "runs", run, "unknown_outcomes");
  const { value, refresh } = useLive(failed || abandoned || cancelled ? path : "", 3000);
  return { effects: value?.effects ?? [], refresh };
}

/**
 * Polls while the tab is hidden and its stream is closed, so that the title shows when the run
 * finishes.
 */
function watchWhileHidden(workspaceId, run, model) {
  if (!model.root || model.root.finished) return undefined;
  const timer = setInterval(async () => {
    if (!document.hidden) return;
    const { createdAt } = model.metadata;
    const query = { workspaceId, since: createdAt, until: createdAt + 1, limit: 500 };
    const page = await get(withQuery("/api/runs", query)).catch(() => null);
    const status = page?.runs.find(({ runId }) => runId === run)?.status;
    if (status) pageTitle.value = `${model.name} ${status}`;
  }, 15_000);
  return () => clearInterval(timer);
}

/** "s" focuses the steps, and "r" opens the rerun form. The log has its own shortcuts. */
function useShortcuts() {
  useEffect(() => {
    const onKeyDown = (event) => {
      if (
        event.ctrlKey ||
        event.metaKey ||
        event.altKey ||
        event.target.closest("input, textarea, select")
      ) {
        return;
      }
      const target = document.querySelector(
        { s: "[role=tree], .box[tabindex='0']", r: "[aria-keyshortcuts=r]" }[event.key] ??
          ":not(*)",
      );
      if (!target) return;
      event.preventDefault();
      if (event.key === "r") target.click();
      else target.focus();
    };
    addEventListener("keydown", onKeyDown);
    return () => removeEventListener("keydown", onKeyDown);
  }, []);
}
