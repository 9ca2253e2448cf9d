// Compares two runs side by side: their properties, task durations, results, metrics and code.

import { withQuery } from "../api.js";
import { commitText } from "../code.js";
import { count, duration, timestamp, userName } from "../format.js";
import { useLive } from "../live.js";
import { href, pageTitle, updateQuery } from "../router.js";
import { CodeChanges } from "../run/code-changes.js";
import { compareTasks } from "../run/compare-tasks.js";
import { pairArguments } from "../run/compare-values.js";
import { ComparedValue } from "../run/compared-value.js";
import { outcome, useDetails } from "../run/details.js";
import { Charts, usePoints } from "../run/metrics.js";
import { useRun } from "../run/use-run.js";
import { Value, errorText } from "../run/value.js";
import { html, useEffect } from "../view.js";

/**
 * Returns a run with the document of its first step: { model, path, root, version, problem }. model
 * is null until loaded.
 */
function useComparedRun(workspace, run) {
  const { path, model, changed, problem } = useRun(workspace, run, true);
  const root = useDetails(path, model.root).doc;
  return { run, path, version: changed.value, root, problem, model: model.complete ? model : null };
}

/** Returns the newest other runs of the workflow in a period, once step, the run's first, is known. */
function useOtherRuns(workspace, run, step, period) {
  const workflow = `${step?.module}/${step?.name}`;
  const path = withQuery("/api/runs", { workspaceId: workspace, workflow, limit: 100, ...period });
  const { value, problem } = useLive(step ? path : "", 60_000);
  return { runs: value?.runs.filter((r) => r.runId !== run), problem };
}

/**
 * #/compare/RUN?with=OTHER. OTHER defaults to the workflow's previous successful run, or else its
 * previous run. The first run is compared with a later one.
 */
export function Compare({ workspace, parts: [run], query }) {
  const after = useComparedRun(workspace, run);
  const step = after.model?.root;
  const createdAt = after.model?.metadata.createdAt;
  const earlier = useOtherRuns(workspace, run, step, { until: createdAt });
  const later = useOtherRuns(workspace, run, step, { since: createdAt });
  const runs = earlier.runs && later.runs && [...later.runs, ...earlier.runs];
  const preferred = (list = []) => list.find((r) => r.status === "completed") ?? list[0];
  const other =
    query.with ??
    (runs && (preferred(earlier.runs) ?? preferred(later.runs?.toReversed())))?.runId ??
    "";
  const before = useComparedRun(workspace, other);
  useEffect(() => {
    pageTitle.value = `Compare ${run}`;
    return () => {
      pageTitle.value = "";
    };
  }, [run]);
  const error = after.problem || earlier.problem || later.problem;
  if (!step || !runs) {
    return html`
      <div class="page">
        <h1>${run}</h1>
        <p class=${error ? "problem" : "muted"}>${error || "Loading…"}</p>
      </div>
    `;
  }
  const options =
    runs.some((r) => r.runId === other) || !other
      ? runs
      : [
          {
            runId: other,
            arguments: "",
            createdAt: before.model?.metadata.createdAt,
            status: before.model?.root.state,
          },
          ...runs,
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
          <p class="muted">
            This is the only run of its workflow, so there is nothing to compare it with.
          </p>
        `
      }
      ${
        other &&
        html`
          <label>
            Compared with${" "}
            <select value=${other} onChange=${(event) => updateQuery({ with: event.target.value })}>
              ${options.map(
                (r) => html`
                  <option key=${r.runId} value=${r.runId}>
                    ${r.createdAt ? timestamp(r.createdAt) : ""} ${r.runId} ${r.status ?? ""}${" "}
                    ${r.arguments ?? ""}
                  </option>
                `,
              )}
            </select>
          </label>
        `
      }
      ${before.problem && html`<p class="problem">${before.problem}</p>`}
      ${before.model?.root && html`<${Comparison} workspace=${workspace} before=${before} after=${after} />`}
    </div>
  `;
}

/** The run properties to compare, one per row. */
const PROPERTIES = {
  Run: ({ run }) => html`<a href=${href("run", [run])}>${run}</a>`,
  Started: ({ model }) => timestamp(model.from),
  By: ({ model: { metadata } }) =>
    userName(metadata.createdBy?.name) ?? (metadata.schedule && `schedule ${metadata.schedule}`),
  Code: ({ root }) => {
    const last = root && Object.values(root.executions).at(-1);
    return last?.deployment
      ? `${last.deployment.name}@${last.deployment.version}`
      : last?.files?.slice(0, 7);
  },
  Commit: ({ root }) => commitText(root && Object.values(root.executions).at(-1).deployment?.git),
  Labels: ({ model }) =>
    Object.entries(model.metadata.labels ?? {})
      .map((pair) => pair.join("="))
      .join(", "),
  Nodes: ({ model }) => [...model.summary.nodes].sort().join(", "),
  Duration: ({ model }) => model.root.to && duration(model.elapsed(model.root, 0)),
  State: ({ model }) => model.root.state,
};

/** The properties that differ between any two runs, and are therefore not marked. */
const UNMARKED = ["Run", "Started", "Duration"];

function Comparison({ workspace, before, after }) {
  const label =
    before.model.metadata.createdAt > after.model.metadata.createdAt ? "Later" : "Before";
  const rows = Object.entries(PROPERTIES)
    .map(([name, format]) => [name, format(before), format(after)])
    .filter(([, a, b]) => a || b);
  return html`
    <div class="wide">
      <table class="properties">
        <thead><tr><th>Property</th><th>${label}</th><th>This run</th></tr></thead>
        <tbody>
          ${rows.map(
            ([name, a, b]) => html`
              <tr
                key=${name}
                class=${a !== b && !UNMARKED.includes(name) ? "differs" : ""}
              >
                <th scope="row">${name}</th>
                <td>${a || "–"}</td>
                <td>${b || "–"}</td>
              </tr>
            `,
          )}
          ${before.root && after.root && html`<${Values} steps=${[before.root, after.root]} />`}
        </tbody>
      </table>
    </div>
    <h2>Steps</h2>
    <div class="wide">
      <table>
        <thead><tr><th>Task</th><th>${label}</th><th>This run</th><th>Difference</th></tr></thead>
        <tbody>
          ${compareTasks(before.model, after.model).map(
            ({ key, name, sides, factor, differs }) => html`
              <tr key=${key} class=${differs ? "differs" : ""}>
                <th scope="row">${name}</th>
                ${sides.map(
                  (side) => html`
                    <td>${side ? html`<${TaskSummary} ...${side} />` : "–"}</td>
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
    <p class="muted">Durations are the median of a task's successful calls.</p>
    <${CodeChanges} workspace=${workspace} before=${before.run} after=${after.run} />
    <${CombinedCharts} before=${before} after=${after} label=${label} />
  `;
}

function TaskSummary({ calls, failed, median }) {
  const text = [calls > 1 && count(calls, "call"), median !== null && duration(median)]
    .filter(Boolean)
    .join(" · ");
  if (failed === 0) return text || "–";
  return html`
    ${text && `${text} · `}
    <span class="bad">${calls > 1 && `${failed.toLocaleString("en")} `}failed</span>
  `;
}

/**
 * The rows for the arguments and the results of two steps.
 * @param {{ steps: API["Step"][] }} props
 */
function Values({ steps }) {
  const results = steps.map((step) => outcome(Object.values(step.executions).at(-1)?.result));
  const values = results.map((result) => result?.value);
  const texts = results.map((result) => result?.type !== "value" && failureText(result));
  return html`
    ${pairArguments(steps[0], steps[1]).map(
      (pair) => html`<${ComparedValue} key=${pair.name} ...${pair} absent="(default)" />`,
    )}
    ${
      texts.some(Boolean)
        ? html`
          <tr class=${texts[0] === texts[1] ? "" : "differs"}>
            <th scope="row">Result</th>
            ${results.map((result) => html`<td><div class="whole"><${Outcome} result=${result} /></div></td>`)}
          </tr>
        `
        : html`<${ComparedValue} name="Result" values=${values} absent="None" />`
    }
  `;
}

/** @param {ReturnType<typeof outcome>} result */
function failureText(result) {
  if (!result) return "none yet";
  return result.error ? errorText(result.error) : (result.reason ?? result.type);
}

/** @param {{ result: ReturnType<typeof outcome> }} props */
function Outcome({ result }) {
  if (!result) return failureText(result);
  if (result.type === "value") return html`<${Value} value=${result.value} eager />`;
  return html`<span class="bad">${failureText(result)}</span>`;
}

/** The charts of both runs. Matching metrics share a chart. */
function CombinedCharts({ before, after, label }) {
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
          key: `${line.key}, ${i ? "this run" : label.toLowerCase()}`,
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
