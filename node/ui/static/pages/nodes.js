// The nodes view: the mesh's fault tolerance, and each node's workload and errors.

import { errorMessage, post, topic, withQuery } from "../api.js";
import { now } from "../connection.js";
import { confirmAction } from "../dialog.js";
import { bytes, count, duration, timestamp, userName } from "../format.js";
import { useLive } from "../live.js";
import { machines } from "../machines.js";
import { PageHeader } from "../page-header.js";
import { useDeniedReason } from "../permissions.js";
import { href } from "../router.js";
import { html, useState } from "../view.js";
import { MachineUsage } from "./machine.js";
import { Pools } from "./pools.js";

/** @param {number | null | undefined} at */
function since(at) {
  return duration(at ? now.value - at : 0);
}

export function Nodes({ workspace }) {
  const { value: mesh, problem } = useLive("/api/nodes", 1000);
  const [showAll, setShowAll] = useState(false);
  const queue = useLive(
    withQuery(topic("workspaces", workspace, "queue"), { running: 1, limit: 1000 }),
    2000,
  ).value;
  if (!mesh) {
    return html`
      <div class="page"><${PageHeader} />${problem && html`<p class="problem">${problem}</p>`}</div>
    `;
  }
  // Executions that are waiting release their slots.
  const running = Object.values(queue ?? {}).sort(
    (a, b) =>
      (a.inputs?.length ?? 0) - (b.inputs?.length ?? 0) ||
      a.dependencies.length - b.dependencies.length,
  );
  const { nodes, workers } = machines(mesh);
  const longOfflineCount = nodes.filter((n) => n.past).length;
  const online = [...nodes, ...workers].filter((node) => node.state === "alive");
  const inService = online.filter((node) => !mesh.drains?.[node.name]);
  const isAllDrained = online.length > 0 && inService.length === 0;
  const card = (node) => html`
    <${Node}
      key=${node.id}
      node=${node}
      isLeader=${node.id === mesh.leader}
      drain=${mesh.drains?.[node.name]}
      isLast=${inService.length === 1 && inService[0] === node}
      running=${running.filter((e) => e.node === node.name)}
    />
  `;
  return html`
    <div class="page">
      <${PageHeader} />
      <${FaultTolerance} mesh=${mesh} isAllDrained=${isAllDrained} />
      ${
        mesh.insecure &&
        html`
          <p class="problem">
            Insecure: any machine that can reach this node can run any command on it.${" "}
            <a href="docs/security#without-encryption">How to secure it</a>
          </p>
        `
      }
      ${(mesh.faults ?? []).map(
        (f) => html`
          <p class="wait" key=${f.text}>For ${duration(now.value - f.since)}: ${f.text}.</p>
        `,
      )}
      <div class="nodes">
        ${[...nodes.filter((node) => showAll || !node.past), ...workers].map(card)}
      </div>
      ${
        longOfflineCount > 0 &&
        !showAll &&
        html`
          <p>
            <button onClick=${() => setShowAll(true)}>
              ${count(longOfflineCount, "more node")}, offline for more than a day
            </button>
          </p>
        `
      }
      <${Pools} workspace=${workspace} />
    </div>
  `;
}

/**
 * Shows how many node failures the mesh can tolerate. mesh.standing is its health summary.
 * @param {Props<{ mesh: API["Nodes"] }>} props
 */
function FaultTolerance({ mesh, isAllDrained }) {
  if (!mesh.quorum) {
    const problem = mesh.fullDisks
      ? `The disk is full on ${mesh.fullDisks.join(", ")}. Free up space to resume work.`
      : "This node cannot reach a majority of the voting nodes.";
    return html`<p class="health bad"><b>${problem}</b></p>`;
  }
  if (isAllDrained) {
    return html`<p class="health bad"><b>All nodes are drained, so no work starts.</b> Return one to service.</p>`;
  }
  const text = mesh.standing ? mesh.standing[0].toUpperCase() + mesh.standing.slice(1) : "";
  return html`
    <p class=${`health ${mesh.survives > 0 ? "good" : "wait"}`}><b>${text}</b></p>
    ${
      mesh.survives === 0 &&
      html`
        <p class="muted">
          To add a machine, run <code>coflux join-token</code> here, then run the command it prints
          on the new machine.
        </p>
      `
    }
  `;
}

/**
 * One cell per slot. A used slot links to the step running in it.
 * @param {Props<{ running: API["QueuedExecution"][] }>} props
 */
function Slots({ slots, used, running }) {
  if (slots === null) return html`<p class="muted">has not reported its number of slots</p>`;
  if (slots > 64) return html`<meter max=${slots} value=${used}></meter>`;
  return html`
    <div class="slots">
      ${Array.from({ length: slots }, (_, i) => {
        const e = i < used && running[i];
        const text =
          e && `${e.module}/${e.target}, step ${e.stepNumber}, for ${since(e.assignedAt)}`;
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

const MAX_RUNNING = 4; // executions listed by name

/**
 * Lists the running executions by name, because touch screens cannot hover over a cell.
 * @param {Props<{ running: API["QueuedExecution"][] }>} props
 */
function Running({ running, used }) {
  const shown = running.slice(0, Math.min(used ?? 0, MAX_RUNNING));
  return (
    shown.length > 0 &&
    html`
      <ul>
        ${shown.map(
          (e) => html`
            <li key=${`${e.runId}:${e.stepNumber}`}>
              <a href=${href("run", [e.runId])}>${e.target}</a>${" "}
              <span class="muted">for ${since(e.assignedAt)}</span>
            </li>
          `,
        )}
        ${used > shown.length && html`<li class="muted">and ${used - shown.length} more: <code>coflux queue</code></li>`}
      </ul>
    `
  );
}

/**
 * A node's resources, and how much of each is reserved.
 * @param {Props<{ resources: API["Node"]["resources"] }>} props
 */
function Resources({ resources = {} }) {
  const text = (name, n) => (name === "memory" ? bytes(n) : n);
  const parts = Object.keys(resources)
    .sort()
    .map(
      (name) => `${name} ${text(name, resources[name].used)} of ${text(name, resources[name].has)}`,
    );
  return (
    parts.length > 0 &&
    html`<p class="muted" title="Reserved by tasks that require these resources">Reserved: ${parts.join(" · ")}</p>`
  );
}

/** @param {Props<{ node: API["Node"] }>} props */
function Node({ node, isLeader, drain, isLast, running }) {
  const down = node.state !== "alive";
  const marker = down ? "failed" : drain ? "waiting" : "completed";
  return html`
    <section class="card node">
      <header>
        <i class=${`state ${marker}`} title=${node.state}></i>
        <b>${node.name}</b>
        <span class="muted">
          ${[
            isLeader ? "leader" : node.role === "none" ? "not a member" : node.role,
            node.state,
            drain && "drained",
            node.self && "this node",
            node.pool && `pool ${node.pool}`,
          ]
            .filter(Boolean)
            .join(" · ")}
        </span>
      </header>
      ${
        node.state !== "gone" &&
        html`<${Slots} slots=${node.slots} used=${node.used} running=${running} />`
      }
      ${
        node.state === "gone" &&
        html`
          <p class="problem">
            Offline${node.since > 0 && ` since at least ${timestamp(node.since)}`}. Start it again, or remove it
            with <code>coflux nodes remove ${node.name}</code>.
          </p>
        `
      }
      <${Running} running=${running} used=${node.used} />
      <${MachineUsage} usage=${node.machine} />
      <${Resources} resources=${node.resources} />
      ${
        node.diskFull &&
        html`
          <p class="problem">Disk full: not accepting new values, files or log lines.</p>
        `
      }
      ${
        node.pressure &&
        !node.diskFull &&
        html`<p class="wait">Under ${node.pressure} pressure: taking little new work.</p>`
      }
      ${
        Boolean(node.pausedTasks) &&
        html`<p class="wait">Tasks paused until the mesh confirms them: ${node.pausedTasks}.</p>`
      }
      <${Stalls} stalls=${node.stalls ?? []} />
      ${
        node.divided &&
        html`<p class="problem">This node's state has diverged from the other nodes.</p>`
      }
      ${node.leaving && html`<p class="wait">Removal pending: ${node.leaving}</p>`}
      ${
        node.draining &&
        !node.leaving &&
        html`<p class="wait">Shutting down and not accepting new work.</p>`
      }
      ${node.silentSince && html`<${UnreachableWarning} node=${node} />`}
      ${
        node.hidden && html`<p class="muted">Serves a workspace that you do not have access to.</p>`
      }
      <${Modules} allModules=${node.modules} />
      ${
        node.role !== "other mesh" &&
        !node.leaving &&
        (drain || node.state !== "gone") &&
        html`<${Drain} name=${node.name} drain=${drain} isLast=${isLast} />`
      }
      <footer class="muted"><span>${node.http}</span><span>${node.version}</span></footer>
    </section>
  `;
}

const MAX_STALLS = 3; // older ones are collapsed

/**
 * A node's stalls, and the tasks that it has stopped to prevent one.
 * @param {Props<{ stalls: API["Stall"][] }>} props
 */
function Stalls({ stalls }) {
  const item = (s) => {
    const at = timestamp(s.at);
    const stalled = `Stalled for ${duration(s.durationMs)}${s.ongoing ? ", since" : " at"} ${at}`;
    const role = s.durationMs > 0 ? "mostly" : "in";
    return html`
      <p key=${s.at} class=${s.ongoing ? "problem" : "wait"}>
        ${s.durationMs > 0 ? stalled : `Stopped a task at ${at}`}: ${s.cause}${
          s.runId && html`, ${role} run <a href=${href("run", [s.runId])}>${s.runId}</a>`
        }
      </p>
    `;
  };
  const older = stalls.slice(MAX_STALLS);
  return html`
    ${stalls.slice(0, MAX_STALLS).map(item)}
    ${
      older.length > 0 &&
      html`
        <details>
          <summary class="muted">${count(older.length, "earlier stall")}</summary>
          ${older.map(item)}
        </details>
      `
    }
  `;
}

const MAX_MODULES = 4; // longer lists are collapsed

/**
 * A node's modules. Most nodes have the same ones, so only those with problems are shown by
 * default.
 * @param {Props<{ allModules: API["NodeModule"][] }>} props
 */
function Modules({ allModules }) {
  const unhealthy = allModules.filter((m) => m.error || !m.serving || m.refused?.length);
  const list = (modules) => html`
    <ul>${modules.map((m) => html`<${Module} key=${m.name} module=${m} />`)}</ul>
  `;
  if (allModules.length <= MAX_MODULES) return list(allModules);
  return html`
    ${unhealthy.length > 0 && list(unhealthy)}
    <details class="modules">
      <summary class="muted">${count(allModules.length, "module")}</summary>
      ${list(allModules)}
    </details>
  `;
}

/** @param {Props<{ module: API["NodeModule"] }>} props */
function Module({ module: m }) {
  const state = m.error
    ? m.serving
      ? "serving the last working version"
      : "not served"
    : m.serving
      ? count(m.targets, "target")
      : "not served";
  return html`
    <li>
      ${m.name} <span class="muted">${state}</span>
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

/**
 * Executions on an unreachable node are not replaced, unless a user confirms that the machine is
 * off.
 * @param {Props<{ node: API["Node"] }>} props
 */
function UnreachableWarning({ node }) {
  const [problem, setProblem] = useState("");
  const denied = useDeniedReason("operate");
  const markLost = async () => {
    if (
      !(await confirmAction(
        "Declare it lost",
        `Is ${node.name} powered off?`,
        "Its executions will be abandoned and may restart elsewhere. " +
          "If the machine is still running, that work will run twice.",
      ))
    ) {
      return;
    }
    try {
      await post("/api/lose_node", { node: node.id });
    } catch (error) {
      setProblem(errorMessage(error));
    }
  };
  return html`
    <p class="wait">
      Unreachable for ${since(node.silentSince)}.${" "}
      <button disabled=${denied !== ""} title=${denied || `If its machine is off: coflux nodes lost ${node.name}`} onClick=${markLost}>
        Declare it lost
      </button>${" "}
      <span class="problem">${problem}</span>
    </p>
  `;
}

/**
 * Drains a node, or returns it to service.
 * @param {Props<{ drain: API["Drain"] }>} props
 */
function Drain({ name, drain, isLast }) {
  const [problem, setProblem] = useState("");
  const denied = useDeniedReason("operate");
  const effect = isLast
    ? "It is the last node in service, so no work will start until you return one to service."
    : "It takes no new work until you return it to service.";
  const toggle = async () => {
    const details = `${effect} Running work continues.`;
    if (!drain && !(await confirmAction("Drain", `Drain ${name}?`, details))) return;
    post("/api/drain_node", { node: name, back: Boolean(drain) }).then(
      () => setProblem(""),
      (error) => setProblem(errorMessage(error)),
    );
  };
  const status =
    drain &&
    `Drained${drain.by ? ` by ${userName(drain.by)}` : ""} ` +
      `${duration(Math.max(0, now.value - drain.at))} ago and not accepting new work. ` +
      (drain.busy
        ? `${count(drain.busy, "execution")} still running.`
        : "No executions are running.");
  return html`
    ${
      status &&
      html`
        <p class="wait">
          ${status}
          ${(drain.runs ?? []).map((id) => html` <a key=${id} href=${href("run", [id])}>${id}</a>`)}
        </p>
      `
    }
    <p>
      <button
        disabled=${denied !== ""}
        aria-label=${drain ? `Return to service: ${name}` : `Drain ${name}`}
        onClick=${toggle}
        title=${denied || `coflux nodes ${drain ? "back" : "drain"} ${name}`}
      >
        ${drain ? "Return to service" : "Drain"}
      </button>
    </p>
    ${problem && html`<p class="problem" role="alert">${problem}</p>`}
  `;
}
