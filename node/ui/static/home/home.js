// The home page: a verdict, what needs attention, what is running and what comes next.

import { topic, withQuery } from "../api.js";
import { now, unreachableSince } from "../connection.js";
import { Flow } from "../flow/flow.js";
import { ago, count, dueTime, duration, runName, timestamp, timeUntil } from "../format.js";
import { useCurrent, useLive } from "../live.js";
import { stripColors } from "../log/ansi.js";
import { PageHeader } from "../page-header.js";
import { UnknownEffects } from "../pages/unknown-effects.js";
import { Welcome } from "../pages/welcome.js";
import { href } from "../router.js";
import { html, useEffect, useRef, useState } from "../view.js";
import { assess, uncheckedParts, verdict } from "./assess.js";

const MAX_ROWS = 6; // per section, until the user expands it
const MAX_UPCOMING = 100;
const UPCOMING_HOURS = 7 * 24;

const SOURCE_LABELS = {
  overview: "runs",
  failures: "failures",
  health: "health checks",
  schedules: "schedules",
  triggers: "triggers",
  webhooks: "webhooks",
  alerts: "alerts",
  deployments: "deployments",
};

/** Polls the health checks, and refreshes them as soon as a node or the workspace changes state. */
function useHealth(workspaceState) {
  const health = useCurrent("/api/health", 15_000);
  const mesh = useLive("/api/nodes", 2000).value;
  const states = mesh?.nodes.map((n) => [n.state, n.role, n.modules.map((m) => m.serving)]);
  const current = mesh && JSON.stringify([states, mesh.standing, mesh.quorum, workspaceState]);
  const previous = useRef(current);
  useEffect(() => {
    if (previous.current && previous.current !== current) health.refresh();
    previous.current = current;
  }, [current]);
  return health;
}

/** Returns a message for each error that prevented documents from loading. */
function loadErrors(sources) {
  const failed = Object.keys(sources).filter((name) => sources[name].problem);
  return [...new Set(failed.map((name) => sources[name].problem))].map((problem) => {
    const names = failed.filter((name) => sources[name].problem === problem);
    return `Could not load the ${names.map((name) => SOURCE_LABELS[name]).join(", ")}: ${problem}`;
  });
}

export function Home({ workspace }) {
  const { name, state } = useLive("/topics/workspaces", 10_000).value?.[workspace] ?? {};
  const sources = {
    overview: useCurrent(withQuery("/api/overview", { workspaceId: workspace }), 4000),
    failures: useCurrent(withQuery("/api/failures", { workspaceId: workspace }), 4000),
    health: useHealth(state),
    schedules: useCurrent(topic("workspaces", workspace, "schedules"), 10_000),
    triggers: useCurrent(topic("workspaces", workspace, "triggers"), 15_000),
    webhooks: useCurrent(topic("workspaces", workspace, "webhooks"), 15_000),
    alerts: useCurrent(topic("workspaces", workspace, "alerts"), 15_000),
    deployments: useCurrent(topic("workspaces", workspace, "deployments"), 10_000),
  };
  /** @type {import("./assess.js").Documents} */
  const docs = Object.fromEntries(Object.entries(sources).map(([key, s]) => [key, s.value]));
  const { overview } = docs;
  const unknown = docs.failures?.unknown;
  const items = assess(docs, name, now.value);
  const unchecked = [...loadErrors(sources), ...uncheckedParts(docs)];
  const omitted = overview && {
    failing: overview.failingCount - overview.failing.length,
    unhandled: (overview.unhandledCount ?? 0) - (overview.unhandled?.length ?? 0),
    questions: overview.questionCount - overview.questions.length,
  };
  const { level, text } =
    unreachableSince.value !== null
      ? { level: "muted", text: "The current status is unknown" }
      : verdict(items, {
          omitted,
          failedRuns: docs.failures?.total,
          retryingRuns: docs.failures?.retryingTotal,
          unknown,
          loading: !name || Object.values(sources).some((source) => source.value === null),
          unchecked: unchecked.length > 0,
        });
  const onboarding = useRef(false); // keep the welcome steps until the user navigates away
  if (overview && !overview.hasRuns) onboarding.current = true;
  return html`
    <div class="page home">
      <${PageHeader}>
        <a class="button" href=${href("runs")}>All runs</a>
        <a class="button" href=${href("workflows")}>Run a workflow</a>
      <//>
      ${
        onboarding.current
          ? html`<${Welcome} workspace=${workspace} />`
          : html`
            <div class=${`verdict is-${level}`}>
              <i aria-hidden="true">${{ good: "✓", muted: "?", retrying: "↻" }[level] ?? "!"}</i>
              <div>
                <p role="status">${text.split(/(?<=,) /).map((part) => html`<span>${part}</span>${" "}`)}</p>
                ${overview && html`<${LastDay} overview=${overview} />`}
              </div>
              ${(Boolean(docs.failures?.total) || items.keepFailing.length > 0 || unknown || docs.failures?.missing) && html`<a class="button" href=${href("failures")}>Review failures</a>`}
            </div>
          `
      }
      ${unchecked.map((message) => html`<p key=${message} class="problem">${message}</p>`)}
      ${
        unknown &&
        html`
          <${UnknownEffects} workspace=${workspace} ...${unknown} refresh=${sources.failures.refresh}>
            <a class="inline" href=${href("failures")}>All unknown outcomes</a>
          <//>
        `
      }
      <${Items}
        title="Failing despite retries"
        state="failed"
        headings=${["Name", "Latest error", "Failing for"]}
        items=${items.keepFailing}
        all=${{ text: "All groups", to: href("failures") }}
      />
      <${Items}
        title="Failing"
        state="failed"
        headings=${["Name", "Latest error", "Failing for"]}
        items=${items.failing}
        omitted=${omitted?.failing}
        all=${{ text: "All open failures", to: href("failures") }}
      />
      <${Items}
        title="Runs with failed tasks"
        state="failed"
        headings=${["Name", "Latest error", "Failing for"]}
        items=${items.unhandled}
        omitted=${omitted?.unhandled}
        all=${{ text: "Review or dismiss", to: href("runs", [], { q: "failure:unhandled" }) }}
      />
      <${Items}
        title="On rolled-back code"
        state="waiting"
        headings=${["Name", "Status", "Elapsed"]}
        items=${items.withdrawn}
        all=${{ text: "Review or move", to: href("deployments") }}
      />
      <${Items}
        title="Late or stuck"
        state="waiting"
        headings=${["Name", "Reason", "Elapsed"]}
        items=${items.late}
      />
      <${Items}
        title="Waiting for you"
        state="waiting"
        headings=${["Run", "Question", "Open for"]}
        items=${items.questions}
        omitted=${omitted?.questions}
        all=${{ text: "Answer questions", to: href("questions") }}
      />
      <${Items}
        title="Health problems"
        state="failed"
        headings=${["Check", "Problem and remedy"]}
        items=${items.health}
      />
      <${Items}
        title="Retrying"
        state="retrying"
        headings=${["Name", "Latest error", "Elapsed"]}
        items=${items.retrying}
        omitted=${(docs.failures?.retryingGroupCount ?? 0) - (docs.failures?.retrying?.length ?? 0)}
        all=${{ text: "All retrying runs", to: href("runs", [], { q: "retrying" }) }}
      />
      <${Items}
        title="Paused"
        state="queued"
        headings=${["Name", "Status", "Paused for"]}
        items=${items.paused}
      />
      <${Items} title="Muted" state="queued" headings=${["Name", "Status"]} items=${items.muted} />
      ${
        overview?.hasRuns &&
        html`
          <${Flow} workspace=${workspace} />
          <div class="activity">
            <${Running} overview=${overview} />
            <${UpNext} workspace=${workspace} paused=${state === "paused"} />
          </div>
          <${Items}
            title="Recommended"
            state="queued"
            headings=${["Check", "Problem and remedy"]}
            items=${items.advice}
          />
        `
      }
    </div>
  `;
}

/** @param {Props<{ overview: API["Overview"] }>} props */
function LastDay({ overview: { lastDay, unhandledCount, truncated } }) {
  if (truncated) return null;
  const counts = {
    completed: lastDay.completed ?? 0,
    failed: (lastDay.failed ?? 0) + (lastDay.abandoned ?? 0),
  };
  const link = (status, text) =>
    html`<a href=${href("runs", [], { q: `${status} since:24h` })}>${text}</a>`;
  return html`
    <p class="muted">
      In the last 24 hours, ${link("completed", `${count(counts.completed, "run")} completed`)}
      ${counts.failed > 0 && html` and ${link("failed", `${count(counts.failed, "remains", "remain")} failed`)}`}
      ${!counts.failed && !unhandledCount && " and none remains failed"}.
    </p>
  `;
}

/**
 * A titled table. Each row is { name, note, state, to, cells }. omitted counts further rows that
 * are not available, and all is a link { text, to } to the full list.
 */
function Section({ title, headings, rows, omitted = 0, all, children }) {
  const [expanded, setExpanded] = useState(false);
  const visible = expanded ? rows : rows.slice(0, MAX_ROWS);
  return html`
    <section aria-label=${title}>
      <header>
        <h2>${title}</h2>
        ${all && html`<a href=${all.to}>${all.text}</a>`}
      </header>
      ${
        rows.length > 0 &&
        html`
          <table>
            <thead>
              <tr>${headings.map((heading) => html`<th key=${heading}>${heading}</th>`)}</tr>
            </thead>
            <tbody>
              ${visible.map(
                ({ name, note, state, to, cells }) => html`
                  <tr>
                    <th scope="row">
                      <a href=${to}>
                        ${state && html`<i class=${`state ${state}`}></i>`}
                        <b>${name}</b> <span class="muted">${note}</span>
                      </a>
                    </th>
                    ${cells.map((cell) => html`<td>${cell}</td>`)}
                  </tr>
                `,
              )}
            </tbody>
          </table>
        `
      }
      ${
        rows.length > visible.length
          ? html`
            <button class="link" onClick=${() => setExpanded(true)}>
              Show ${rows.length - visible.length} more
            </button>
          `
          : omitted > 0 && html`<p class="muted">and ${omitted.toLocaleString("en")} more</p>`
      }
      ${children}
    </section>
  `;
}

function Age({ since }) {
  const ms = now.value - since;
  return html`
    <time title=${`Since ${timestamp(since)}`}>
      ${ms < 60_000 ? `${Math.max(0, Math.round(ms / 1000))} s` : ago(ms)}
    </time>
  `;
}

/** A section of items that need attention. Renders nothing if there are none. */
function Items({ items, state, ...section }) {
  const rows = items.map(({ name, note, text, remedy, since, link }) => ({
    name,
    note,
    state,
    to: link.url ?? href(link.view, link.parts, link.query),
    cells: [
      html`<span class="clamp" title=${text}>${text}</span>${remedy && html`<span class="muted remedy">${remedy}</span>`}`,
      since ? html`<${Age} since=${since} />` : html`<span class="muted" title="Unknown">–</span>`,
    ].slice(0, section.headings.length - 1),
  }));
  return rows.length > 0 && html`<${Section} ...${section} rows=${rows} />`;
}

/** @param {Props<{ overview: API["Overview"] }>} props */
function Running({ overview: { running, runningCount, queued, queuedCount } }) {
  const mesh = useLive("/api/nodes", 2000).value;
  const nodeLabel = (name) =>
    mesh?.nodes.some((n) => n.name === name && n.state !== "alive") ? `${name} (offline)` : name;
  /** @param {API["ActiveRun"]} entry */
  const location = ({ run, nodes, reason }) => {
    const { retry } = run;
    const isBackingOff = retry !== undefined && retry.nextAt > now.value;
    const blocker = run.cleanupDeadline
      ? "cleaning up"
      : run.event
        ? `waiting for the event ${run.event}`
        : isBackingOff
          ? `retry ${timeUntil(retry.nextAt - now.value)}, after ${stripColors(retry.error)}`
          : reason;
    return html`
      ${nodes.map(nodeLabel).join(", ") || (!blocker && html`<span class="muted">suspended</span>`)}
      ${blocker && html`<span class="wait clamp" title=${blocker}>${blocker}</span>`}
    `;
  };
  const rows = [
    ...running.map((entry) => ({
      name: runName(entry.run),
      note: entry.run.completedAt
        ? `${entry.run.status}, but steps are still running`
        : entry.run.arguments,
      state: entry.run.completedAt ? "running" : entry.run.retry ? "retrying" : entry.run.status,
      to: href("run", [entry.run.runId]),
      cells: [location(entry), html`<${Age} since=${entry.run.rerunAt ?? entry.run.createdAt} />`],
    })),
    ...queued.map(({ run, count: runs, since, reason }) => ({
      name: runName(run),
      note: `${count(runs, "run")} queued`,
      state: "queued",
      to: href("run", [run.runId]),
      cells: [
        html`<span class="muted clamp" title=${reason}>${reason}</span>`,
        html`<${Age} since=${since} />`,
      ],
    })),
  ];
  return html`
    <${Section}
      title="Running now"
      headings=${["Run", "Where", "Elapsed"]}
      rows=${rows}
      omitted=${runningCount + queuedCount - rows.length}
      all=${{ text: "All active runs", to: href("runs", [], { q: "status:running,queued" }) }}
    >
      ${rows.length === 0 && html`<p class="muted">Nothing is running.</p>`}
    <//>
  `;
}

function UpNext({ workspace, paused }) {
  const { value, problem } = useCurrent(
    withQuery("/api/due_times", { workspaceId: workspace, hours: UPCOMING_HOURS }),
    15_000,
  );
  const upcoming = [
    ...Object.entries(value?.schedules ?? {}).map(([name, { times }]) => ({
      name,
      times,
      to: href("schedules", [], { name }),
    })),
    ...Object.entries(value?.runs ?? {}).map(([name, { times }]) => ({
      name,
      note: "once",
      times,
      to: href("runs", [], { q: `queued workflow:${name}` }),
    })),
  ]
    .map((row) => ({ ...row, at: row.times.find((at) => at > now.value) ?? 0 }))
    .filter(({ at }) => at && !paused)
    .sort((a, b) => a.at - b.at);
  const rows = upcoming.slice(0, MAX_UPCOMING).map(({ at, ...row }) => {
    const remaining = at - now.value;
    const text = remaining < 60_000 ? duration(Math.ceil(remaining / 1000) * 1000) : ago(remaining);
    return { ...row, cells: [dueTime(at), text.replace(".0", "")] };
  });
  const empty = paused
    ? "Nothing starts while the workspace is paused."
    : "Nothing is scheduled for the next 7 days.";
  return html`
    <${Section}
      title="Up next"
      headings=${["Name", "Due", "Starts in"]}
      rows=${rows}
      omitted=${upcoming.length - rows.length}
      all=${{ text: "All schedules", to: href("schedules") }}
    >
      ${problem && html`<p class="problem">${problem}</p>`}
      ${value && !problem && rows.length === 0 && html`<p class="muted">${empty}</p>`}
    <//>
  `;
}
