// The periods on a workflow's page: which are done, and which need to run.

import { errorMessage, get, withQuery } from "../api.js";
import { count, timestamp } from "../format.js";
import { useLive } from "../live.js";
import { scheduleURL } from "../pages/schedule-parts.js";
import { RoleNote, useDeniedReason } from "../permissions.js";
import { route, updateQuery } from "../router.js";
import { html, useLayoutEffect, useRef, useState } from "../view.js";
import { Calendar, rangeText } from "./calendar.js";
import { Details, MAX_EXPLAINED } from "./details.js";
import { runPeriods } from "./run.js";
import { Counts, PROBLEMS } from "./status.js";
import { Undated, usePeriods, useUndated } from "./undated.js";

const COLUMN_WIDTH = 28; // px, as in periods.css
const ROLE = "submit";

/** Returns the polling interval, which is longer if the node has to read many runs. */
function pollInterval(calendar) {
  return 5000 * (1 + Math.floor((calendar?.readRuns ?? 0) / 200));
}

/** Returns the number of columns that fit in an element, or 0 before it is measured. */
function useColumnCount(element) {
  const [columns, setColumns] = useState(0);
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([{ contentRect }]) => {
      const available = contentRect.width - (contentRect.width < 600 ? 110 : 190);
      setColumns(Math.max(4, Math.min(62, Math.floor(available / COLUMN_WIDTH))));
    });
    observer.observe(element.current);
    return () => observer.disconnect();
  }, []);
  return columns;
}

/** Renders nothing visible for a workflow without periods that are worth showing. */
export function Periods({ workspace, workflow }) {
  const element = useRef(null);
  const columns = useColumnCount(element);
  const { unit = "", to = "" } = route.value.query;
  const query = { workspaceId: workspace, workflow, columns, unit, to };
  const latest = useRef(null); // keeps the focus while another range loads
  const { value, problem, refresh } = useLive(
    columns ? withQuery("/api/period_calendar", query) : "",
    pollInterval(latest.current),
  );
  latest.current = value ?? latest.current;
  const calendar = latest.current;
  return html`
    <div ref=${element}>
      ${problem && html`<p class="problem">${problem}</p>`}
      ${
        calendar?.rows.length > 0 &&
        html`<${Section} workspace=${workspace} workflow=${workflow} calendar=${calendar} refresh=${refresh} />`
      }
    </div>
  `;
}

/** @param {Props<{ calendar: API["PeriodCalendar"] }>} props */
function Navigation({ calendar: { unit, earlier, later } }) {
  const button = (text, to) => html`
    <button type="button" aria-disabled=${!to} onClick=${() => to && updateQuery({ to })}>${text}</button>
  `;
  return html`
    <select aria-label="Columns" value=${unit} onChange=${(event) => updateQuery({ unit: event.target.value })}>
      ${["hour", "day", "week", "month"].map((name) => html`<option key=${name} value=${name}>By ${name}</option>`)}
    </select>
    ${button("Earlier", earlier)}
    ${button("Later", later)}
  `;
}

/** Returns the query for the periods in a selection of the calendar. */
function rangeQuery(workspaceId, { workflow, from, to }) {
  return from ? { workspaceId, workflow, from, to } : { workspaceId, workflow, dated: "false" };
}

function backfillRequest(workspaceId, workflow, fields) {
  const [module, target] = workflow.split("/");
  return { workspaceId, module, target, ...fields };
}

/** @param {Props<{ calendar: API["PeriodCalendar"] }>} props */
function Section({ workspace, workflow, calendar, refresh }) {
  const [selection, setSelection] = useState(null);
  const [action, setAction] = useState({});
  const denied = useDeniedReason(ROLE);
  const own = calendar.rows.find((row) => row.relation === "self");
  const hasColumns = calendar.columns.length > 0;
  const hasProblems = calendar.rows.some((row) =>
    PROBLEMS.some((status) => row.counts[status] > 0),
  );

  const undated = useUndated(
    workspace,
    workflow,
    Boolean(own?.undated.count),
    pollInterval(calendar),
  );
  const query = selection && !selection.ids && rangeQuery(workspace, selection);
  const inRange = usePeriods(query, MAX_EXPLAINED, pollInterval(calendar));
  const ids = new Set(selection?.ids);
  const picked = (undated.periods ?? []).filter((period) => ids.has(period.id));
  const selected = query ? inRange : { periods: picked, total: picked.length };

  const start = async (getRequests) => {
    if (action.isBusy) return;
    setAction({ isBusy: true });
    try {
      setAction({ started: await runPeriods(await getRequests()) });
    } catch (error) {
      setAction({ problem: errorMessage(error) });
    }
    refresh();
  };
  const runOutdated = () => start(() => [backfillRequest(workspace, workflow, { outdated: true })]);
  const runSelection = () =>
    start(async () => {
      const periods = query
        ? (await get(withQuery("/api/periods", { ...query, limit: 20_000 }))).periods
        : picked;
      return [...Map.groupBy(periods, (period) => period.workflow)].map(([name, group]) =>
        backfillRequest(workspace, name, { periods: group.map((period) => period.id) }),
      );
    });
  const runButton = (text, onClick) => html`
    <button type="button" disabled=${Boolean(denied)} aria-busy=${action.isBusy} onClick=${onClick}>${text}</button>
  `;
  const problem = action.problem || undated.problem || inRange.problem;
  const onKeyDown = (event) => event.key === "Escape" && setSelection(null);
  return html`
    <section class="periods" aria-label="Periods" onKeyDown=${onKeyDown}>
      <header>
        <h2>Periods</h2>
        ${own && html`<${Counts} counts=${own.counts} />`}
        ${hasProblems && runButton("Run outdated…", runOutdated)}
        ${hasColumns && html`<${Navigation} calendar=${calendar} />`}
      </header>
      ${
        (hasColumns || calendar.rows.length > 1) &&
        html`<${Calendar} calendar=${calendar} selection=${selection} onSelect=${setSelection} />`
      }
      ${
        undated.periods &&
        html`<${Undated} workflow=${workflow} ...${undated} selection=${selection} onSelect=${setSelection} />`
      }
      ${calendar.unreadUntil && html`<p class="muted">Runs from ${timestamp(calendar.unreadUntil)} and earlier are not included.</p>`}
      ${calendar.unreadUnfinished && html`<p class="muted">Not included: ${count(calendar.unreadUnfinished, "older unfinished run")}.</p>`}
      ${calendar.incomplete && html`<p class="wait">Some runs are not included: ${calendar.incomplete}.</p>`}
      ${problem && html`<p class="problem" role="alert">${problem}</p>`}
      ${action.started?.map(
        (name) =>
          html`<p key=${name} role="status">The backfill <a class="inline" href=${scheduleURL(name)}>${name}</a> has started.</p>`,
      )}
      ${
        selection
          ? html`
            <${Details} title=${query ? `${selection.workflow}, ${rangeText(selection)}` : workflow} ...${selected}>
              ${selected.total > 0 && runButton(`Run ${count(selected.total, "period")}…`, runSelection)}
            <//>
          `
          : html`<p class="muted">Select a period to see why it has its status, or to run it. Hold Shift to select a range.</p>`
      }
      ${(selection || hasProblems) && html`<${RoleNote} role=${ROLE} action="Running periods" />`}
    </section>
  `;
}
