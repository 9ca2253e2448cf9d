// The pages for deployments and tokens.

import { topic } from "../api.js";
import { ItemButton, useChanges } from "../changes.js";
import { Commit } from "../code.js";
import { bytes, timestamp, userName } from "../format.js";
import { useLive } from "../live.js";
import { useDeniedReason } from "../permissions.js";
import { html } from "../view.js";
import { rollBack } from "./rollback.js";
import { SettingsList, changedText } from "./settings-list.js";

/** commands maps descriptions to CLI commands, and role is the role that they require. */
function ChangeCommands({ role, commands }) {
  const denied = useDeniedReason(role);
  return html`
    <h2>Make changes from the command line</h2>
    <dl class="cli">
      ${Object.entries(commands).map(
        ([text, command]) => html`<dt>${text}</dt><dd><code>${command}</code></dd>`,
      )}
    </dl>
    ${denied && html`<p class="muted">${denied}</p>`}
  `;
}

export function Deployments({ workspace }) {
  const list = useLive(topic("workspaces", workspace, "deployments"), 5000);
  const changes = useChanges("worker", list.refresh);
  const rollbackButton = (name, version, expects, modules) => html`
    <${ItemButton}
      changes=${changes}
      label="Roll back"
      name=${`${name} to version ${version}`}
      onClick=${() => changes.run((show) => rollBack({ workspace, name, version, expects, modules }, show))}
    />
  `;
  return html`
    <${SettingsList}
      list=${list}
      changes=${changes}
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
                  ${rollbackButton(name, v.version, version, modules)}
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

export function Tokens() {
  const denied = useDeniedReason("admin");
  // Wait for the role, because a refused request is recorded in the audit log.
  const { value: discovery, problem } = useLive("/api/discover", 60_000);
  const list = useLive(discovery && !denied ? "/topics/tokens" : "", 5000);
  /** @param {API["Token"]} t */
  const row = (_, t) => [
    userName(t.name) !== t.name
      ? `${t.name} (${userName(t.name)})`
      : (t.name ?? html`<span class="muted">unnamed</span>`),
    html`<code>${t.id}</code>`,
    t.role,
    t.workspaces.map((pattern) => (pattern === "*" ? "all" : pattern)).join(", "),
    changedText(t.createdAt * 1000, t.createdBy?.name),
    t.expiresAt ? timestamp(t.expiresAt * 1000) : "never",
  ];
  return html`
    <${SettingsList}
      list=${list}
      description="Access for people and programs. A token is shown only when it is created."
      guide="docs/security#tokens-and-logins"
      headings=${["Name", "ID", "Role", "Workspaces", "Created", "Expires"]}
      row=${row}
      emptyText="No tokens have been created."
    >
      ${denied && html`<p>Only administrators can see the tokens.</p>`}
      ${problem && html`<p class="problem">${problem}</p>`}
      <${ChangeCommands}
        role="admin"
        commands=${{
          Create: "coflux tokens create --name NAME --role submit",
          Revoke: "coflux tokens revoke ID",
        }}
      />
    <//>
  `;
}
