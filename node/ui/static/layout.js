// The layout around every view: the sidebar with navigation and mesh status, and the status banner.

import { errorMessage, postIdempotent, topic, withQuery } from "./api.js";
import { exportChanges } from "./bulk/change.js";
import { BulkProgress } from "./bulk/progress.js";
import { staleFor, unreachableSince } from "./connection.js";
import { count, duration, timestamp, userName } from "./format.js";
import { live, useLive } from "./live.js";
import { LogoutButton } from "./login.js";
import { machines } from "./machines.js";
import { useDeniedReason } from "./permissions.js";
import { href, pageTitle, route, updateQuery } from "./router.js";
import { sectionOf, sections } from "./routes.js";
import { Search, SearchButton } from "./search.js";
import { ShortcutsDialog } from "./shortcuts.js";
import { Toasts } from "./toasts.js";
import { html, useEffect, useState } from "./view.js";

const STORAGE_KEY = "coflux.workspace";
const PHONE_TABS = 5; // the number of sections that fit in the tab bar

function loadLastWorkspace() {
  try {
    return localStorage.getItem(STORAGE_KEY);
  } catch {
    return null;
  }
}

function saveLastWorkspace(name) {
  try {
    localStorage.setItem(STORAGE_KEY, name);
  } catch {
    /* storage may be unavailable in a private window */
  }
}

/**
 * Returns the project's workspaces and the selected one: the one named in the URL, or else the last
 * one used.
 */
function useWorkspace() {
  const { value, problem } = useLive("/topics/workspaces", 10_000);
  const all = Object.entries(value ?? {})
    .filter(([, w]) => w.state !== "archived")
    .map(([id, w]) => ({ id, ...w }))
    .sort((a, b) => a.name.localeCompare(b.name));
  const byName = (name) => all.find((w) => w.name === name);
  const requested = route.value.query.workspace;
  // Never fall back if the URL names a workspace.
  const selected = requested
    ? byName(requested)
    : (byName(loadLastWorkspace()) ?? byName("default") ?? all[0]);
  useEffect(() => {
    // Make the URL self-contained.
    if (selected && all.length > 1 && requested !== selected.name) {
      updateQuery({ workspace: selected.name });
    }
  }, [selected?.name, requested, all.length > 1]);
  return { all, selected, requested, problem, loaded: value !== null };
}

function WorkspacePicker({ all, selected, requested }) {
  const onChange = (event) => {
    saveLastWorkspace(event.target.value);
    updateQuery({ workspace: event.target.value });
  };
  return html`
    <label class="workspace">
      <i aria-hidden="true"></i>
      <select
        id="workspace"
        aria-label="Workspace"
        value=${selected?.name ?? ""}
        onChange=${onChange}
      >
        ${!selected && html`<option value="">${requested}</option>`}
        ${all.map((w) => html`<option key=${w.id}>${w.name}</option>`)}
      </select>
    </label>
  `;
}

/**
 * A compact mesh summary, with a row for each machine and a cell for each slot. The tooltip shows
 * the mesh's health summary (mesh.standing).
 * @param {Props<{ mesh: API["Nodes"] }>} props
 */
function MeshStatus({ mesh }) {
  if (!mesh) return null;
  const { workers, all } = machines(mesh);
  const hosts = all.filter((n) => n.role !== "other mesh");
  const nodes = hosts.filter((n) => !workers.includes(n));
  const down = hosts.filter((n) => n.state !== "alive");
  const drained = Object.keys(mesh.drains ?? {});
  const [status, kind] =
    unreachableSince.value !== null
      ? ["no contact", "bad"]
      : !mesh.quorum
        ? ["no quorum", "bad"]
        : down.length
          ? [`${down[0].name} is ${down[0].state}`, "bad"]
          : mesh.paused
            ? ["paused", "wait"]
            : drained.length
              ? [
                  drained.length > 1 ? `${drained.length} drained` : `${drained[0]} is drained`,
                  "wait",
                ]
              : nodes.length === 1
                ? ["no spare", "muted"]
                : mesh.survives
                  ? ["healthy", "good"]
                  : ["no spare", "wait"];
  const slots = hosts.reduce((n, { slots }) => n + (slots ?? 0), 0);
  const used = hosts.reduce((n, { used }) => n + (used ?? 0), 0);
  const cells =
    hosts.length <= 6 && hosts.every((n) => (n.slots ?? 0) <= 24)
      ? hosts.map(
          (n) => html`
            <span key=${n.id} class="cells" title=${n.name}>
              ${Array.from(
                { length: n.slots ?? 0 },
                (_, i) => html`<i class=${i < (n.used ?? 0) ? "used" : ""}></i>`,
              )}
            </span>
          `,
        )
      : html`<meter max=${slots} value=${used}></meter>`;
  return html`
    <a
      class=${unreachableSince.value === null ? "mesh" : "mesh stale"}
      href=${href("nodes")}
      title=${mesh.standing && `The mesh ${mesh.standing}.`}
    >
      <span>${count(nodes.length, "node")} · <b class=${kind}>${status}</b></span>
      ${status === "no spare" && html`<span>Losing one node can stop the mesh.</span>`}
      ${cells}
      <span>${used} of ${count(slots, "slot")}${workers.length > 0 && ` · ${count(workers.length, "worker")}`}</span>
    </a>
  `;
}

/**
 * Links to the same view on other nodes that were last known to be alive.
 * @param {Props<{ mesh: API["Nodes"] }>} props
 */
function OtherNodes({ mesh }) {
  const onLoopback = ["localhost", "127.0.0.1", "[::1]"].includes(location.hostname);
  const others = (mesh?.nodes ?? [])
    .filter(
      (n) => !n.self && n.http && n.state === "alive" && (onLoopback || !n.http.startsWith("127.")),
    )
    .slice(0, 5);
  const { name, parts, query } = route.value;
  const resume = exportChanges();
  const view = resume ? href(name, parts, { ...query, resume }) : location.hash;
  return (
    others.length > 0 &&
    html`
      <span>
        Try another node:${" "}
        ${others.map(
          (n) => html`<a href=${`${location.protocol}//${n.http}/${view}`}>${n.name}</a> `,
        )}
      </span>
    `
  );
}

/** Resumes a paused workspace. */
function ResumeButton({ workspace }) {
  const [problem, setProblem] = useState("");
  const resume = () =>
    postIdempotent("/api/resume_workspace", { workspaceId: workspace.id }).then(
      () => live("/topics/workspaces").refresh(),
      (error) => setProblem(errorMessage(error)),
    );
  const denied = useDeniedReason("operate");
  return html`
    <button disabled=${denied !== ""} title=${denied} onClick=${resume}>Resume</button> ${problem}
  `;
}

/**
 * The banner that warns when the data may be stale, or the mesh is in an unexpected state.
 * @param {Props<{ mesh: API["Nodes"] }>} props
 */
function StatusBanner({ mesh, workspace }) {
  if (unreachableSince.value !== null) {
    return html`
      <p id="status-banner" class="bad" role="status">
        This node is not responding. Showing data as of ${timestamp(unreachableSince.value)}.${" "}
        <${OtherNodes} mesh=${mesh} />
      </p>
    `;
  }
  if (mesh && !mesh.quorum) {
    const age =
      staleFor.value === null
        ? "The data shown may be stale"
        : staleFor.value < 0
          ? "No data is available, because this node has never contacted a leader"
          : `The data shown is ${duration(staleFor.value)} old`;
    const cause = mesh.fullDisks
      ? `The disk is full on ${mesh.fullDisks.join(", ")}`
      : "A majority of the voting nodes is unreachable";
    return html`
      <p id="status-banner" role="status">
        ${cause}, so nothing can be started. ${age}.${" "}
        <${OtherNodes} mesh=${mesh} />
      </p>
    `;
  }
  if (mesh?.paused) {
    return html`
      <p id="status-banner" role="status">
        This mesh was recovered or restored. Nothing starts until someone runs${" "}
        <code>coflux resume</code>.
      </p>
    `;
  }
  const clockFault =
    (mesh?.faults ?? []).find((f) => f.kind === "time") ??
    mesh?.faults?.find((f) => f.kind === "clock");
  const paused = workspace?.state === "paused";
  if (!clockFault && !paused) return null;
  const pauseDetails =
    (workspace?.pausedBy ? ` by ${userName(workspace.pausedBy)}` : "") +
    (workspace?.pausedAt ? ` since ${timestamp(workspace.pausedAt)}` : "");
  return html`
    <p id="status-banner" role="status">
      ${clockFault && html`<span>Times may be wrong: ${clockFault.text}. </span>`}
      ${
        paused &&
        html`
          <span>
            Workspace ${workspace.name} is paused${pauseDetails}. No new work starts, including
            scheduled runs. <${ResumeButton} workspace=${workspace} />
          </span>
        `
      }
    </p>
  `;
}

/** The links to the sections. On a phone, the last ones are in a menu. */
function Navigation({ current, questions }) {
  const link = (section) => html`
    <a
      key=${section.title}
      href=${href(section.pages[0].name)}
      title=${section.hint}
      aria-current=${section === current ? "page" : null}
    >
      ${section.title}
      ${section.pages[0].name === "questions" && questions > 0 && html`<b>${questions}</b>`}
    </a>
  `;
  return html`
    <nav aria-label="Views">
      ${sections.slice(0, PHONE_TABS).map(link)}
      <button popovertarget="more-views">More</button>
      <div id="more-views" popover="auto" onClick=${(event) => event.currentTarget.togglePopover(false)}>
        ${sections.slice(PHONE_TABS).map(link)}
      </div>
    </nav>
  `;
}

/** Renders the layout around a view. */
export function Layout({ children }) {
  const { all, selected, requested, problem, loaded } = useWorkspace();
  const mesh = useLive("/api/nodes", 2000).value;
  const discovery = useLive("/api/discover", 60_000).value;
  const inputs = useLive(
    selected ? withQuery(topic("workspaces", selected.id, "inputs"), { limit: 1 }) : "",
    3000,
  );
  const questions = Object.keys(inputs.value ?? {}).length + inputs.omitted;
  useEffect(() => {
    if (mesh?.quorum) staleFor.value = null;
  }, [mesh?.quorum]);
  const { name, parts } = route.value;
  const current = sectionOf(name);
  const title = current?.pages.find((p) => p.name === name)?.title;
  useEffect(() => {
    document.title = `${questions ? `(${questions}) ` : ""}${title ?? (pageTitle.value || parts[0])} · coflux-node`;
  }, [questions, title, parts[0], pageTitle.value]);
  const emptyMessage =
    problem ||
    (all.length > 0
      ? `Workspace ${requested} does not exist, or you do not have access to it. Choose another one.`
      : loaded
        ? "No workspaces yet: the mesh has not been created, or no node has joined it."
        : "");
  return html`
    <aside class="sidebar">
      <${WorkspacePicker} all=${all} selected=${selected} requested=${requested} />
      <${SearchButton} />
      <${Navigation} current=${current} questions=${questions} />
      <div class="sidebar-footer">
        <a class="link" href="docs/" title=${discovery && `Version ${discovery.node}`}>
          Documentation
        </a>
        <${LogoutButton} who=${discovery?.who} />
      </div>
      <${MeshStatus} mesh=${mesh} />
    </aside>
    <div class="view">
      <${StatusBanner} mesh=${mesh} workspace=${selected} />
      <${BulkProgress} workspace=${selected?.id} />
      <main id="main" key=${selected?.id}>
        ${selected ? children(selected.id) : html`<p class="page problem">${emptyMessage}</p>`}
      </main>
    </div>
    <${Toasts} />
    <${Search} workspace=${selected?.id} />
    <${ShortcutsDialog} />
  `;
}
