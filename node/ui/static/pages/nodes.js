// The nodes of the mesh: how many losses it survives, what each one runs, and what is wrong with it.

import { post, sentence, topic } from "../api.js";
import { now } from "../connection.js";
import { useLive } from "../live.js";
import { useLack } from "../permissions.js";
import { href } from "../router.js";
import { bytes, count, duration } from "../format.js";
import { html, useState } from "../view.js";
import { Machine } from "./machine.js";

export function Nodes({ workspace }) {
  const { value: mesh, problem } = useLive("/api/nodes", 1000);
  const [all, setAll] = useState(false);
  const queue = useLive(`${topic("workspaces", workspace, "queue")}?limit=1000`, 2000).value;
  const sessions = Object.values(
    useLive(topic("workspaces", workspace, "sessions"), 3000).value ?? {},
  );
  const asking = new Set(
    Object.values(useLive(topic("workspaces", workspace, "inputs"), 3000).value ?? {}).map(
      (q) => q.runId,
    ),
  ); // they give back their slots
  if (!mesh) {
    return html`
      <div class="page"><h1>Nodes</h1>${problem && html`<p class="problem">${problem}</p>`}</div>
    `;
  }
  const running = Object.values(queue ?? {})
    .filter((e) => e.assignedAt)
    .sort(
      (a, b) =>
        asking.has(a.runId) - asking.has(b.runId) || a.dependencies.length - b.dependencies.length,
    );
  const workers = sessions.filter((s) => !mesh.nodes.some((n) => n.name === s.node));
  const past = mesh.nodes.filter((n) => n.past).length;
  return html`
    <div class="page">
      <div class="top">
        <h1>Nodes</h1>
        <a class="button" href=${href("settings")}>Alerts, secrets, limits</a>
      </div>
      <${Standing} mesh=${mesh} />
      ${
        mesh.insecure &&
        html`
          <p class="problem">
            Insecure: every machine that reaches this node can run any command on it.${" "}
            <a href="docs/https#without-encryption">How to change that</a>
          </p>
        `
      }
      ${(mesh.faults ?? []).map(
        (f) => html`
          <p class="wait" key=${f.text}>For ${duration(now.value - f.since)}: ${f.text}.</p>
        `,
      )}
      <div class="nodes">
        ${mesh.nodes
          .filter((node) => all || !node.past)
          .map(
            (node) => html`
              <${Node}
                key=${node.id}
                node=${node}
                leads=${node.id === mesh.leader}
                drain=${mesh.drains?.[node.name]}
                running=${running.filter((e) => e.node === node.name)}
              />
            `,
          )}
      </div>
      ${
        past > 0 &&
        !all &&
        html`
          <p>
            <button onClick=${() => setAll(true)}>
              ${count(past, "more node")}, away for more than a day
            </button>
          </p>
        `
      }
      ${
        workers.length > 0 &&
        html`
          <h2>Workers</h2>
          <div class="nodes">
            ${workers.map(
              (w, i) => html`
                <${Worker}
                  key=${w.node + i}
                  worker=${w}
                  drain=${mesh.drains?.[w.node]}
                  running=${running.filter((e) => e.node === w.node)}
                />
              `,
            )}
          </div>
        `
      }
    </div>
  `;
}

/** How many losses the mesh survives, in one sentence. */
function Standing({ mesh }) {
  if (!mesh.quorum) {
    return html`
      <p class="standing bad"><b>This node cannot reach a majority of the voting nodes.</b></p>
    `;
  }
  const text = mesh.standing ? mesh.standing[0].toUpperCase() + mesh.standing.slice(1) : "";
  return html`
    <p class=${`standing ${mesh.survives > 0 ? "good" : "wait"}`}><b>${text}</b></p>
    ${
      mesh.survives === 0 &&
      html`
        <p class="quiet">
          To add a machine, run <code>coflux join-token</code> here, and the command that it prints
          there.
        </p>
      `
    }
  `;
}

/** A cell for each slot. One that is taken leads to the step that runs in it. */
function Slots({ slots, used, running }) {
  if (slots === null) return html`<p class="quiet">did not say how many slots it has</p>`;
  if (slots > 64) return html`<meter max=${slots} value=${used}></meter>`;
  return html`
    <div class="slots">
      ${Array.from({ length: slots }, (_, i) => {
        const e = i < used && running[i];
        const text =
          e &&
          `${e.module}/${e.target}, step ${e.stepNumber}, for ${duration(now.value - e.assignedAt)}`;
        return e
          ? html`
            <a
              key=${i}
              class="used"
              href=${href("run", [e.runId])}
              title=${text}
              aria-label=${text}
            ></a>
          `
          : html`<i key=${i} class=${i < used ? "used" : ""}></i>`;
      })}
    </div>
  `;
}

const NAMED = 4; // of what runs on a node

/** What runs there, by name: on a phone, nobody can point at a cell. */
function Running({ running, used }) {
  const shown = running.slice(0, Math.min(used ?? 0, NAMED));
  return (
    shown.length > 0 &&
    html`
      <ul>
        ${shown.map(
          (e) => html`
            <li key=${`${e.runId}:${e.stepNumber}`}>
              <a href=${href("run", [e.runId])}>${e.target}</a>${" "}
              <span class="quiet">for ${duration(now.value - e.assignedAt)}</span>
            </li>
          `,
        )}
        ${used > shown.length && html`<li class="quiet">and ${used - shown.length} more</li>`}
      </ul>
    `
  );
}

/** What tasks can need of a node, and how much of it is in use. */
function Resources({ all }) {
  const text = (name, n) => (name === "memory" ? bytes(n) : n);
  const parts = Object.keys(all ?? {})
    .sort()
    .map((name) => `${name} ${text(name, all[name].used)} of ${text(name, all[name].has)}`);
  return (
    parts.length > 0 &&
    html`<p class="quiet" title="in use by tasks that need it">Reserved: ${parts.join(" · ")}</p>`
  );
}

function Node({ node, leads, drain, running }) {
  const away = node.state !== "alive";
  return html`
    <section class="card node">
      <header>
        <i class=${`state ${away ? "failed" : "completed"}`} title=${node.state}></i>
        <b>${node.name}</b>
        <span class="quiet">
          ${[
            leads ? "leader" : node.role === "none" ? "" : node.role,
            node.state,
            node.self && "this one",
          ]
            .filter(Boolean)
            .join(" · ")}
        </span>
      </header>
      ${
        node.state !== "gone" &&
        html`<${Slots} slots=${node.slots} used=${node.used} running=${running} />`
      }
      <${Running} running=${running} used=${node.used} />
      <${Machine} use=${node.machine} />
      <${Resources} all=${node.resources} />
      ${
        node.diskFull &&
        html`<p class="problem">Its disk is full: it takes no more values, files and log lines.</p>`
      }
      ${
        node.divided &&
        html`<p class="problem">Its copy of the state differs from those of other nodes.</p>`
      }
      ${node.leaving && html`<p class="wait">It is being removed, waiting: ${node.leaving}</p>`}
      ${
        node.draining &&
        !node.leaving &&
        html`<p class="wait">It is being stopped, and takes no new work.</p>`
      }
      ${node.silentSince && html`<${Silence} node=${node} />`}
      ${node.hidden && html`<p class="quiet">It serves a workspace that you may not see.</p>`}
      <${Modules} all=${node.modules} />
      ${
        node.role !== "other mesh" &&
        !node.leaving &&
        html`<${Drain} name=${node.name} drain=${drain} />`
      }
      <footer class="quiet"><span>${node.http}</span><span>${node.version}</span></footer>
    </section>
  `;
}

const FEW = 4; // modules that are listed at once

/** The modules of a node. Most nodes have the same ones, so only what is wrong with them is shown at once. */
function Modules({ all }) {
  const bad = all.filter((m) => m.error || !m.serving || m.refused?.length > 0);
  const list = (some) => html`
    <ul>${some.map((m) => html`<${Module} key=${m.name} module=${m} />`)}</ul>
  `;
  if (all.length <= FEW) return list(all);
  return html`
    ${bad.length > 0 && list(bad)}
    <details class="modules">
      <summary class="quiet">${count(all.length, "module")}</summary>
      ${list(all)}
    </details>
  `;
}

function Module({ module: m }) {
  const state = m.error
    ? m.serving
      ? "its last good code serves"
      : "not served"
    : m.serving
      ? count(m.targets, "target")
      : "not served";
  return html`
    <li>
      ${m.name} <span class="quiet">${state}</span>
      ${
        m.error &&
        html`
          <pre class="problem">
            ${m.error.trim().replace("; the last good code keeps serving", "")}
          </pre>
        `
      }
      ${(m.refused ?? []).map((text) => html`<p class="wait">${text}</p>`)}
    </li>
  `;
}

/** What runs on a silent node goes on, and nothing takes its place, unless a person knows that the machine is off. */
function Silence({ node }) {
  const [problem, setProblem] = useState("");
  const lack = useLack("operate");
  const lost = async () => {
    if (
      !confirm(
        `Is the machine of ${node.name} off? What it ran is given up and may start elsewhere. If the machine is still running, that work runs twice.`,
      )
    ) {
      return;
    }
    try {
      await post("/api/lose_node", { node: node.id });
    } catch (error) {
      setProblem(sentence(error));
    }
  };
  return html`
    <p class="wait">
      Out of contact for ${duration(now.value - node.silentSince)}.${" "}
      <button disabled=${lack !== ""} title=${lack} onClick=${lost}>The machine is off</button>${" "}
      <span class="problem">${problem}</span>
    </p>
  `;
}

/** Keeps new work away from a machine, and lets it come back. */
function Drain({ name, drain }) {
  const [problem, setProblem] = useState("");
  const lack = useLack("operate");
  const change = () =>
    post("/api/drain_node", { node: name, back: Boolean(drain) }).then(
      () => setProblem(""),
      (error) => setProblem(sentence(error)),
    );
  const said =
    drain &&
    `Drained${drain.by ? ` by ${drain.by}` : ""} ${duration(Math.max(0, now.value - drain.at))} ago: it takes no new work. ${drain.busy ? `It is still busy with ${count(drain.busy, "execution")}.` : "Nothing runs there."}`;
  return html`
    ${
      said &&
      html`
        <p class="wait">
          ${said}
          ${(drain.runs ?? []).map((id) => html` <a key=${id} href=${href("run", [id])}>${id}</a>`)}
        </p>
      `
    }
    <p>
      <button
        disabled=${lack !== ""}
        aria-label=${drain ? `Back to work: ${name}` : `Drain ${name}`}
        onClick=${change}
        title=${lack || `coflux nodes ${drain ? "back" : "drain"} ${name}`}
      >
        ${drain ? "Back to work" : "Drain"}
      </button>
    </p>
    ${problem && html`<p class="problem" role="alert">${problem}</p>`}
  `;
}

function Worker({ worker, drain, running }) {
  return html`
    <section class="card node">
      <header>
        <i class=${`state ${worker.connected ? "completed" : "failed"}`}></i>
        <b>${worker.node}</b>${" "}
        <span class="quiet">
          ${(drain ? null : worker.workerState) ?? (worker.connected ? "worker" : "out of contact")}
        </span>
      </header>
      <${Slots} slots=${worker.concurrency} used=${worker.executing} running=${running} />
      <${Resources} all=${worker.resources} />
      <ul>
        ${Object.entries(worker.targets).map(
          ([name, targets]) => html`
            <li key=${name}>
              ${name} <span class="quiet">${count(targets.length, "target")}</span>
            </li>
          `,
        )}
      </ul>
      <${Drain} name=${worker.node} drain=${drain} />
    </section>
  `;
}
