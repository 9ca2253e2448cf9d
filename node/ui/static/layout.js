// What is around every page: the rail with the views, the mesh at its foot, and the bar that says when something is not true any more.

import { insist, sentence, topic } from "./api.js";
import { lostSince, staleFor } from "./connection.js";
import { Keys } from "./shortcuts.js";
import { Soon } from "./toasts.js";
import { live, useLive } from "./live.js";
import { Leave } from "./login.js";
import { useLack } from "./permissions.js";
import { heading, href, place, refine } from "./router.js";
import { Search, SearchButton } from "./search.js";
import { clock, count, duration } from "./format.js";
import { html, useEffect, useState } from "./view.js";

const KEY = "coflux.workspace";

function remembered() {
  try {
    return localStorage.getItem(KEY);
  } catch {
    return null;
  }
}

function remember(name) {
  try {
    localStorage.setItem(KEY, name);
  } catch {
    /* a private window */
  }
}

/** The workspaces of the project, and the one that the address names, or else the one that was chosen last. */
function useWorkspace() {
  const { value, problem } = useLive("/topics/workspaces", 10_000);
  const all = Object.entries(value ?? {})
    .filter(([, w]) => w.state !== "archived")
    .map(([id, w]) => ({ id, ...w }))
    .sort((a, b) => a.name.localeCompare(b.name));
  const named = (name) => all.find((w) => w.name === name);
  const asked = place.value.query.workspace;
  const chosen = asked ? named(asked) : (named(remembered()) ?? named("default") ?? all[0]); // never another one than the address says
  useEffect(() => {
    if (chosen && all.length > 1 && asked !== chosen.name) refine({ workspace: chosen.name }); // so that the address says all
  }, [chosen?.name, asked, all.length > 1]);
  return { all, chosen, asked, problem, loaded: value !== null };
}

function Workspaces({ all, chosen, asked }) {
  const choose = (event) => {
    remember(event.target.value);
    refine({ workspace: event.target.value });
  };
  return html`
    <label class="workspace">
      <i aria-hidden="true"></i>
      <select id="workspace" aria-label="Workspace" value=${chosen?.name ?? ""} onChange=${choose}>
        ${!chosen && html`<option value="">${asked}</option>`}
        ${all.map((w) => html`<option key=${w.id}>${w.name}</option>`)}
      </select>
    </label>
  `;
}

/** The mesh in a few pixels: a cell for each slot, a line for each node. */
function Mesh({ mesh }) {
  if (!mesh) return null;
  const nodes = mesh.nodes.filter((n) => n.role !== "other mesh");
  const away = nodes.filter((n) => n.state !== "alive");
  const drained = Object.keys(mesh.drains ?? {});
  const [word, kind] =
    lostSince.value !== null
      ? ["no contact", "bad"]
      : !mesh.quorum
        ? ["no majority", "bad"]
        : away.length
          ? [`${away[0].name} is ${away[0].state}`, "bad"]
          : mesh.paused
            ? ["paused", "wait"]
            : drained.length
              ? [
                  drained.length > 1 ? `${drained.length} drained` : `${drained[0]} is drained`,
                  "wait",
                ]
              : nodes.length === 1
                ? ["no spare", "quiet"]
                : mesh.survives
                  ? ["healthy", "good"]
                  : ["no spare", "wait"];
  const slots = nodes.reduce((n, { slots }) => n + (slots ?? 0), 0);
  const used = nodes.reduce((n, { used }) => n + (used ?? 0), 0);
  const cells =
    nodes.length <= 6 && nodes.every((n) => (n.slots ?? 0) <= 24)
      ? nodes.map(
          (n) => html`
            <span key=${n.id} class="cells" title=${n.name}>
              ${Array.from(
                { length: n.slots ?? 0 },
                (_, i) => html`<i class=${i < n.used ? "used" : ""}></i>`,
              )}
            </span>
          `,
        )
      : html`<meter max=${slots} value=${used}></meter>`;
  return html`
    <a
      class=${lostSince.value === null ? "mesh" : "mesh old"}
      href=${href("nodes")}
      title=${mesh.standing && `The mesh ${mesh.standing}.`}
    >
      <span>${count(nodes.length, "node")} · <b class=${kind}>${word}</b></span>
      ${cells}
      <span>${used} of ${count(slots, "slot")}</span>
    </a>
  `;
}

/** Other nodes that answer as far as is known, as links to the same view. */
function Others({ mesh }) {
  const here = ["localhost", "127.0.0.1", "[::1]"].includes(location.hostname);
  const others = (mesh?.nodes ?? [])
    .filter((n) => !n.self && n.http && n.state === "alive" && (here || !n.http.startsWith("127.")))
    .slice(0, 5);
  return (
    others.length > 0 &&
    html`
      <span>
        Ask another node:${" "}
        ${others.map(
          (n) => html`<a href=${`${location.protocol}//${n.http}/${location.hash}`}>${n.name}</a> `,
        )}
      </span>
    `
  );
}

/** Ends the pause of a workspace. */
function Resume({ workspace }) {
  const [problem, setProblem] = useState("");
  const resume = () =>
    insist("/api/resume_workspace", { workspaceId: workspace.id }).then(
      () => live("/topics/workspaces").refresh(),
      (error) => setProblem(sentence(error)),
    );
  const lack = useLack("operate");
  return html`
    <button disabled=${lack !== ""} title=${lack} onClick=${resume}>Resume</button> ${problem}
  `;
}

/** The one bar that says that what is shown may not be true, or not what people expect. */
function Doubt({ mesh, workspace }) {
  if (lostSince.value !== null) {
    return html`
      <p id="notice" class="bad" role="status">
        This node does not answer. You see what was known at ${clock(lostSince.value)}.${" "}
        <${Others} mesh=${mesh} />
      </p>
    `;
  }
  if (mesh && !mesh.quorum) {
    const age =
      staleFor.value === null
        ? "may be old"
        : staleFor.value < 0
          ? "is nothing, as this node has never heard from a leader"
          : `is ${duration(staleFor.value)} old`;
    return html`
      <p id="notice" role="status">
        No majority of the voting nodes can be reached, so nothing can be started. What is shown${" "}
        ${age}. <${Others} mesh=${mesh} />
      </p>
    `;
  }
  if (mesh?.paused) {
    return html`
      <p id="notice" role="status">
        This mesh was recovered or restored. Nothing starts until somebody calls${" "}
        <code>coflux resume</code>.
      </p>
    `;
  }
  const clocks =
    (mesh?.faults ?? []).find((f) => f.kind === "time") ??
    mesh?.faults?.find((f) => f.kind === "clock");
  const paused = workspace?.state === "paused";
  if (!clocks && !paused) return null;
  const who = `${workspace?.pausedBy ? ` by ${workspace.pausedBy}` : ""}${workspace?.pausedAt ? ` since ${clock(workspace.pausedAt)}` : ""}`;
  return html`
    <p id="notice" role="status">
      ${clocks && html`<span>Times may be wrong: ${clocks.text}. </span>`}
      ${
        paused &&
        html`
          <span>
            The workspace ${workspace.name} is paused${who}. Nothing new starts, not even what is
            due. <${Resume} workspace=${workspace} />
          </span>
        `
      }
    </p>
  `;
}

/** The frame with a page in it. pages is the table of views; entry is the current one. */
export function Frame({ pages, entry, children }) {
  const { all, chosen, asked, problem, loaded } = useWorkspace();
  const mesh = useLive("/api/nodes", 2000).value;
  const about = useLive("/api/discover", 60_000).value;
  const questions = Object.keys(
    useLive(chosen && topic("workspaces", chosen.id, "inputs"), 3000).value ?? {},
  ).length;
  useEffect(() => {
    if (mesh?.quorum) staleFor.value = null;
  }, [mesh?.quorum]);
  const { parts } = place.value;
  useEffect(() => {
    document.title = `${questions ? `(${questions}) ` : ""}${entry.title ?? (heading.value || parts[0])} · Coflux`;
  }, [questions, entry, parts[0], heading.value]);
  const current = entry.under ?? entry.name;
  const empty =
    problem ||
    (all.length > 0
      ? `There is no workspace ${asked}, or you may not see it. Choose another one.`
      : loaded
        ? "There is no workspace yet: the mesh has not been created, or no node has joined it."
        : "");
  return html`
    <aside class="rail">
      <${Workspaces} all=${all} chosen=${chosen} asked=${asked} />
      <${SearchButton} />
      <nav aria-label="Views">
        ${pages
          .filter((p) => p.title && !p.under)
          .map(
            (p) => html`
              <a
                key=${p.name}
                href=${href(p.name)}
                aria-current=${p.name === current ? "page" : null}
              >
                ${p.title}
                ${p.name === "questions" && questions > 0 && html`<b>${questions}</b>`}
              </a>
            `,
          )}
      </nav>
      <div class="foot">
        <a class="link" href="docs/" title=${about && `Version ${about.node}`}>Documentation</a>
        <${Leave} who=${about?.who} />
      </div>
      <${Mesh} mesh=${mesh} />
    </aside>
    <div class="view">
      <${Doubt} mesh=${mesh} workspace=${chosen} />
      <main id="main" key=${chosen?.id}>
        ${chosen ? children(chosen.id) : html`<p class="page problem">${empty}</p>`}
      </main>
    </div>
    <${Soon} />
    <${Search} workspace=${chosen?.id} pages=${pages} />
    <${Keys} />
  `;
}
