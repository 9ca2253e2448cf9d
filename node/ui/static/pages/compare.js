// Two runs side by side: what was different, how long each task took, what came out, and their metrics in one chart.

import { topic } from "../api.js";
import { useLive } from "../live.js";
import { heading, href, refine } from "../router.js";
import { compared } from "../run/compare-tasks.js";
import { outcome, useDetails } from "../run/details.js";
import { useRun } from "../run/use-run.js";
import { Charts, usePoints } from "../run/metrics.js";
import { Value, errorText } from "../run/value.js";
import { clock, count, duration } from "../format.js";
import { html, useEffect } from "../view.js";

/** A run, with the document of its first step: { model, path, root, version, problem }. model is null until it is there. */
function useSide(workspace, run) {
  const { path, model, changed, problem } = useRun(workspace, run, true);
  const root = useDetails(path, model.root).doc;
  return { run, path, version: changed.value, root, problem, model: model.complete ? model : null };
}

/** #/compare/RUN?with=OTHER. Without the other one, it is the last run of the workflow that went well before, or else the last one. */
export function Compare({ workspace, parts: [run], query }) {
  const after = useSide(workspace, run);
  const step = after.model?.root;
  const wanted =
    step &&
    new URLSearchParams({
      workspaceId: workspace,
      workflow: `${step.module}/${step.name}`,
      until: after.model.facts.createdAt,
      limit: 100,
    });
  const { value: list, problem } = useLive(step && `/api/runs?${wanted}`, 60_000);
  const earlier = list?.runs;
  const other =
    query.with ?? (earlier?.find((r) => r.status === "completed") ?? earlier?.[0])?.runId ?? "";
  const before = useSide(workspace, other);
  useEffect(() => {
    heading.value = `Compare ${run}`;
    return () => {
      heading.value = "";
    };
  }, [run]);
  const wrong = after.problem || problem;
  if (!step || !earlier) {
    return html`
      <div class="page">
        <h1>${run}</h1>
        <p class=${wrong ? "problem" : "quiet"}>${wrong || "Loading…"}</p>
      </div>
    `;
  }
  const choice =
    earlier.some((r) => r.runId === other) || !other
      ? earlier
      : [
          {
            runId: other,
            createdAt: before.model?.facts.createdAt,
            status: before.model?.root.state,
          },
          ...earlier,
        ];
  return html`
    <div class="page compare">
      <div class="top">
        <h1>${step.name}</h1>
        <a class="button" href=${href("run", [run])}>Back to the run</a>
      </div>
      ${
        !other &&
        html`
          <p class="quiet">
            This is the first run of its workflow, so there is nothing to compare it with.
          </p>
        `
      }
      ${
        other &&
        html`
          <label>
            Compared with${" "}
            <select value=${other} onChange=${(event) => refine({ with: event.target.value })}>
              ${choice.map(
                (r) => html`
                  <option key=${r.runId} value=${r.runId}>
                    ${r.createdAt ? clock(r.createdAt) : ""} ${r.runId} ${r.status ?? ""}${" "}
                    ${r.arguments ?? ""}
                  </option>
                `,
              )}
            </select>
          </label>
        `
      }
      ${before.problem && html`<p class="problem">${before.problem}</p>`}
      ${before.model?.root && html`<${Sides} before=${before} after=${after} />`}
    </div>
  `;
}

/** Facts of a run that are worth a row. */
const FACTS = {
  Run: ({ run }) => html`<a href=${href("run", [run])}>${run}</a>`,
  Started: ({ model }) => clock(model.from),
  By: ({ model: { facts } }) =>
    facts.createdBy?.name ?? (facts.schedule && `schedule ${facts.schedule}`),
  Arguments: ({ model }) => model.root.given,
  Code: ({ root }) => {
    const last = root && Object.values(root.executions).at(-1);
    return last?.deployment
      ? `${last.deployment.name}@${last.deployment.version}`
      : last?.files?.slice(0, 7);
  },
  Labels: ({ model }) =>
    Object.entries(model.facts.labels ?? {})
      .map((pair) => pair.join("="))
      .join(", "),
  Nodes: ({ model }) => [...model.summary.nodes].sort().join(", "),
  Took: ({ model }) => model.root.to && duration(model.took(model.root, 0)),
  State: ({ model }) => html`<i class=${`state ${model.root.state}`}></i> ${model.root.state}`,
};

function Sides({ before, after }) {
  const rows = Object.entries(FACTS)
    .map(([name, fact]) => [name, fact(before), fact(after)])
    .filter(([, a, b]) => a || b);
  return html`
    <div class="wide">
      <table>
        <thead><tr><th>Fact</th><th>Before</th><th>This run</th></tr></thead>
        <tbody>
          ${rows.map(
            ([name, a, b]) => html`
              <tr
                key=${name}
                class=${
                  typeof a !== "object" && typeof b !== "object" && a !== b && name !== "Started"
                    ? "differs"
                    : ""
                }
              >
                <th scope="row">${name}</th>
                <td>${a || "–"}</td>
                <td>${b || "–"}</td>
              </tr>
            `,
          )}
          <tr>
            <th scope="row">Result</th>
            <td><${Outcome} ...${before} /></td>
            <td><${Outcome} ...${after} /></td>
          </tr>
        </tbody>
      </table>
    </div>
    <h2>Steps</h2>
    <div class="wide">
      <table>
        <thead><tr><th>Task</th><th>Before</th><th>This run</th><th>Difference</th></tr></thead>
        <tbody>
          ${compared(before.model, after.model).map(
            ({ key, name, sides, factor }) => html`
              <tr key=${key} class=${factor || !sides[0] || !sides[1] ? "differs" : ""}>
                <th scope="row">${name}</th>
                ${sides.map(
                  (side) => html`
                    <td>
                      ${
                        side
                          ? html`
                            ${side.steps > 1 && `${side.steps.toLocaleString("en")} × `}
                            ${side.median === null ? "did not end" : duration(side.median)}
                            ${
                              side.failed > 0 &&
                              html`
                                ${" "}<span class="bad">
                                  ${side.failed.toLocaleString("en")} failed
                                </span>
                              `
                            }
                          `
                          : "–"
                      }
                    </td>
                  `,
                )}
                <td>
                  ${
                    factor &&
                    (factor > 1
                      ? `${factor.toFixed(1)} times as long`
                      : `${(1 / factor).toFixed(1)} times as fast`)
                  }
                </td>
              </tr>
            `,
          )}
        </tbody>
      </table>
    </div>
    <p class="quiet">Of several steps of a task, the table shows the median.</p>
    <${Both} before=${before} after=${after} />
  `;
}

function Outcome({ root }) {
  const result = root && outcome(Object.values(root.executions).at(-1).result);
  if (!result) return root ? "none yet" : "Loading…";
  if (result.type === "value") return html`<${Value} value=${result.value} wanted />`;
  return html`
    <span class="bad">
      ${result.error ? errorText(result.error) : (result.reason ?? result.type)}
    </span>
  `;
}

/** The charts of both runs: equal metrics are lines of one chart. */
function Both({ before, after }) {
  const runs = [
    usePoints(before.run, before.path, before.model),
    usePoints(after.run, after.path, after.model),
  ];
  const charts = new Map();
  for (const [i, points] of runs.entries()) {
    for (const { title, lines } of points.charts().charts) {
      if (!charts.has(title)) charts.set(title, { title, lines: [] });
      charts.get(title).lines.push(
        ...lines.map((line) => ({
          ...line,
          id: `${i} ${line.id}`,
          key: `${line.key}, ${i ? "this run" : "before"}`,
        })),
      );
    }
  }
  return (
    charts.size > 0 &&
    html`
      <h2>${count(charts.size, "metric")}</h2>
      <div class="metrics"><${Charts} charts=${[...charts.values()]} /></div>
    `
  );
}
