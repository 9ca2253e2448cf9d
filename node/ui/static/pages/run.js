// One run: the answer on top, its steps on a timeline, the selected step, and what was printed.

import { get } from "../api.js";
import { Log } from "../log/log.js";
import { useLive } from "../live.js";
import { heading, refine } from "../router.js";
import { Answer } from "../run/outcome.js";
import { outcome, useDetails } from "../run/details.js";
import { Files } from "../run/files.js";
import { useRun } from "../run/use-run.js";
import { Graph } from "../run/graph.js";
import { Head } from "../run/header.js";
import { Inspector } from "../run/inspector.js";
import { Metrics } from "../run/metrics.js";
import { Streams } from "../run/streams.js";
import { Timeline } from "../run/timeline.js";
import { html, useEffect, useState } from "../view.js";

/** What is shown of the steps. The one that the address does not name is the first. */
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
  const [detailed, setDetailed] = useState(false); // of a run with one step, whose row opens and closes its details
  const version = changed.value; // a component with the same properties is not drawn again, and the model stays the same object
  const step = model.root;
  const root = useDetails(path, step).doc;
  const usual = useLive(
    step &&
      `/api/usual?${new URLSearchParams({ workspaceId: workspace, workflow: `${step.module}/${step.name}` })}`,
    step?.over ? 3_600_000 : 60_000,
  ).value;
  useEffect(() => {
    heading.value = step ? `${step.name} ${step.state}` : "";
    return () => {
      heading.value = "";
    };
  }, [step?.name, step?.state]);
  useEffect(() => watchUnseen(`${path}/1`, step), [path, step?.state]);
  useKeys();
  useEffect(() => {
    if (model.complete && !item) select(model.reveal(model.cause?.step ?? step));
  }, [model.complete, step?.over]);
  if (!step) {
    return html`
      <div class="page">
        ${
          problem
            ? html`<h1>${run}</h1><p class="problem">${problem}</p>`
            : html`<p class="quiet">Loading…</p>`
        }
      </div>
    `;
  }
  const choose = (wanted) => {
    refine({ tab: "", stream: "" });
    setDetailed(true);
    select(model.reveal(wanted));
  };
  model.usual = usual?.tasks;
  const failures = () => {
    refine({ tab: "", stream: "" });
    model.failures = !model.failures;
    changed.value++;
  };
  const tabs = html`
    <nav class="tabs" aria-label="Views of the run">
      ${Object.entries(TABS).map(
        ([name, title]) => html`
          <button
            key=${name}
            aria-current=${name === tab ? "page" : null}
            onClick=${() => refine({ tab: name, stream: "" })}
          >
            ${title}
          </button>
        `,
      )}
    </nav>
  `;
  const alone = model.complete && model.steps.size === 1 && tab === ""; // then the output is what people come for
  const plain = alone && !detailed;
  return html`
    <div class=${`run ${plain ? "plain" : ""}`}>
      <${Head}
        workspace=${workspace}
        run=${run}
        model=${model}
        version=${version}
        root=${root}
        failures=${failures}
      />
      <div class="answers">
        <${Answer}
          workspace=${workspace}
          run=${run}
          model=${model}
          version=${version}
          root=${root}
          choose=${choose}
        />
      </div>
      <div class=${`middle ${{ metrics: "one", files: "two", streams: "two" }[tab] ?? ""}`}>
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
                  chosen=${query.stream}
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
                        alone
                          ? (row) => {
                              select(row);
                              setDetailed(plain);
                            }
                          : select
                      }
                    />
                  `
        }
        ${
          item &&
          !plain &&
          (tab === "" || tab === "graph") &&
          html`
            <${Inspector}
              workspace=${workspace}
              run=${run}
              path=${path}
              model=${model}
              item=${item}
              version=${version}
            />
          `
        }
      </div>
      <${Log} run=${run} model=${model} item=${item} />
    </div>
  `;
}

/** Has the title of a tab out of sight, which follows no stream, say when the run is over. */
function watchUnseen(path, step) {
  if (!step || step.over) return undefined;
  const timer = setInterval(async () => {
    if (!document.hidden) return;
    const doc = await get(path).catch(() => null);
    const last = doc && Object.entries(doc.executions).sort(([a], [b]) => b - a)[0][1];
    if (last?.completedAt) {
      heading.value = `${step.name} ${{ value: "completed", cancelled: "cancelled" }[outcome(last.result).type] ?? "failed"}`;
    }
  }, 15_000);
  return () => clearInterval(timer);
}

/** s goes to the steps, r to the form that runs the workflow again. The output has keys of its own. */
function useKeys() {
  useEffect(() => {
    const press = (event) => {
      if (
        event.ctrlKey ||
        event.metaKey ||
        event.altKey ||
        event.target.closest("input, textarea, select")
      ) {
        return;
      }
      const target = document.querySelector(
        { s: "[role=tree]", r: ".actions a" }[event.key] ?? ":not(*)",
      );
      if (!target) return;
      event.preventDefault();
      if (event.key === "r") target.click();
      else target.focus();
    };
    addEventListener("keydown", press);
    return () => removeEventListener("keydown", press);
  }, []);
}
