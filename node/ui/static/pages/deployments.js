// The deployments of a workspace, with their versions.

import { topic } from "../api.js";
import { ItemButton, useChanges } from "../changes.js";
import { Commit } from "../code.js";
import { bytes } from "../format.js";
import { useLive } from "../live.js";
import { html } from "../view.js";
import { rollBack } from "./rollback.js";
import { ChangeCommands, SettingsList, changedText } from "./settings-list.js";
import { StartedRuns } from "./started-runs.js";

export function Deployments({ workspace }) {
  const list = useLive(topic("workspaces", workspace, "deployments"), 5000);
  const changes = useChanges("worker", list.refresh);
  const rollbackButton = (name, version, expects) => html`
    <${ItemButton}
      changes=${changes}
      label="Roll back"
      name=${`${name} to version ${version}`}
      onClick=${() => changes.run((show) => rollBack({ workspace, name, version, expects }, show))}
    />
  `;
  return html`
    <${SettingsList}
      list=${list}
      changes=${changes}
      note=${html`<${StartedRuns} workspace=${workspace} deployments=${list.value} changes=${changes} />`}
      description="Code that the mesh distributes to the nodes of this workspace."
      guide="docs/deploy"
      headings=${["Name", "Version", "Deployed", "Modules", "Nodes"]}
      row=${(name, deployment) => deploymentRow(name, deployment, rollbackButton)}
      emptyText="Nothing is deployed. Nodes can also serve modules from their own disks."
    >
      <${ChangeCommands}
        role="worker"
        commands=${{ "Deploy a project": "coflux deploy", "Remove a deployment": "coflux deployments remove NAME" }}
      />
    <//>
  `;
}

/**
 * @param {string} name
 * @param {API["Deployment"]} deployment
 */
function deploymentRow(
  name,
  { version, versions: [current, ...older], modules, nodes, unmet },
  rollbackButton,
) {
  const hosts = Object.entries(nodes).sort(([a], [b]) => a.localeCompare(b));
  const origin = (v) => (v.from ? ` (rollback to ${v.from})` : v.repair ? " (repair)" : "");
  return [
    name,
    html`${version}${origin(current)} <div class="muted"><${Commit} git=${current.git} /></div>`,
    html`
      ${changedText(current.createdAt, current.createdBy)}
      ${
        older.length > 0 &&
        html`
          <details>
            <summary class="muted">Earlier versions</summary>
            ${older.map(
              (v) => html`
                <div key=${v.version} class="earlier-version">
                  ${v.version}${origin(v)}: ${changedText(v.createdAt, v.createdBy)}, ${bytes(v.size)}
                  ${v.git && ", "}<${Commit} git=${v.git} />${" "}
                  ${rollbackButton(name, v.version, version)}
                </div>
              `,
            )}
          </details>
        `
      }
    `,
    modules.join(", ") || html`<span class="muted">taken over by another deployment</span>`,
    html`
      ${hosts.flatMap(([node, error]) => (error ? [] : [node])).join(", ")}
      ${hosts.map(([node, error]) => error && html`<div class="bad">${node}: ${error}</div>`)}
      ${unmet.map((text) => html`<div class="wait">${text}</div>`)}
    `,
  ];
}
