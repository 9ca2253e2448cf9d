// Read-only views of deployments, secrets, tokens, alerts and limits. The CLI changes them.

import { topic } from "../api.js";
import { bytes, duration, timestamp } from "../format.js";
import { useLive } from "../live.js";
import { PageHeader } from "../page-header.js";
import { useDeniedReason } from "../permissions.js";
import { Table } from "../table.js";
import { html } from "../view.js";

/**
 * A list of settings from the document at path. row returns the cells of an item. commands and
 * role are passed to ChangeCommands.
 */
function SettingsPage({
  path,
  description,
  guide,
  headings,
  row,
  emptyText,
  role,
  commands,
  children,
}) {
  const { value, problem } = useLive(path, 5000);
  const items = Array.isArray(value)
    ? value.map((item) => [item.name, item])
    : Object.entries(value ?? {}).map(([key, item]) => [item.name ?? key, item]);
  items.sort(([a], [b]) => a.localeCompare(b));
  return html`
    <div class="page settings">
      <${PageHeader} />
      <p class="muted">${description} <a class="inline" href=${guide}>Learn more</a></p>
      ${problem && html`<p class="problem">${problem}</p>`}
      ${value && items.length === 0 && html`<p>${emptyText}</p>`}
      <${Table} headings=${headings} rows=${items.map(([name, item]) => row(name, item))} />
      ${children}
      <${ChangeCommands} role=${role} commands=${commands} />
    </div>
  `;
}

/** commands maps descriptions to CLI commands, and role is the role that they require. */
export function ChangeCommands({ role, commands }) {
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

const changedText = (at, by) => timestamp(at) + (by ? ` by ${by}` : "");

export function Deployments({ workspace }) {
  return html`
    <${SettingsPage}
      path=${topic("workspaces", workspace, "deployments")}
      description="Code that the mesh distributes to the nodes of this workspace."
      guide="docs/deploy"
      headings=${["Name", "Version", "Deployed", "Modules", "Nodes"]}
      row=${deploymentRow}
      emptyText="Nothing is deployed. Nodes can also serve modules from their own disks."
      role="worker"
      commands=${{ "Deploy a project": "coflux deploy", "Roll back": "coflux rollback" }}
    />
  `;
}

function deploymentRow(name, { version, versions: [current, ...older], modules, nodes, unmet }) {
  const hosts = Object.entries(nodes).sort(([a], [b]) => a.localeCompare(b));
  const origin = (v) => (v.from ? ` (rollback to ${v.from})` : v.repair ? " (repair)" : "");
  return [
    name,
    `${version}${origin(current)}`,
    html`
      ${changedText(current.createdAt, current.createdBy)}
      ${
        older.length > 0 &&
        html`
          <details>
            <summary class="muted">Earlier versions</summary>
            ${older.map(
              (v) => html`
                <div key=${v.version}>
                  ${v.version}${origin(v)}: ${changedText(v.createdAt, v.createdBy)}, ${bytes(v.size)}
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

export function Secrets({ workspace }) {
  const row = (name, s) => [
    name,
    html`
      ${changedText(s.setAt, s.setBy)}
      ${s.locked && html` <span class="bad">unreadable since the mesh was restored</span>`}
    `,
  ];
  return html`
    <${SettingsPage}
      path=${topic("workspaces", workspace, "secrets")}
      description="Passwords and keys that tasks can read. Their values are never shown."
      guide="docs/secrets"
      headings=${["Name", "Updated"]}
      row=${row}
      emptyText="No secrets are configured."
      role="operate"
      commands=${{ "Add or change": "coflux secrets set NAME", Delete: "coflux secrets delete NAME" }}
    />
  `;
}

export function Tokens() {
  const denied = useDeniedReason("admin");
  // Wait for the role, because a refused request is recorded in the audit log.
  const { value: discovery, problem } = useLive("/api/discover", 60_000);
  const row = (_, t) => [
    t.name ?? html`<span class="muted">unnamed</span>`,
    html`<code>${t.id}</code>`,
    t.role,
    t.workspaces.map((pattern) => (pattern === "*" ? "all" : pattern)).join(", "),
    changedText(t.createdAt * 1000, t.createdBy?.name),
    t.expiresAt ? timestamp(t.expiresAt * 1000) : "never",
  ];
  return html`
    <${SettingsPage}
      path=${discovery && !denied ? "/topics/tokens" : ""}
      description="Access for people and programs. A token is shown only when it is created."
      guide="docs/tokens"
      headings=${["Name", "ID", "Role", "Workspaces", "Created", "Expires"]}
      row=${row}
      emptyText="No tokens have been created."
      role="admin"
      commands=${{
        Create: "coflux tokens create --name NAME --role submit",
        Revoke: "coflux tokens revoke ID",
      }}
    >
      ${denied && html`<p>Only administrators can see the tokens.</p>`}
      ${problem && html`<p class="problem">${problem}</p>`}
    <//>
  `;
}

export function Alerts({ workspace }) {
  const row = (name, a) => [
    name,
    [a.on.join(", "), a.workflow && `in ${a.workflow}`, a.after && `after ${duration(a.after)}`]
      .filter(Boolean)
      .join(" "),
    a.to,
    a.trouble // the last error
      ? html`<span class="bad">${a.trouble}</span>`
      : a.sentAt
        ? timestamp(a.sentAt)
        : "none yet",
  ];
  return html`
    <${SettingsPage}
      path=${topic("workspaces", workspace, "alerts")}
      description="Who is notified when something goes wrong."
      guide="docs/alerts"
      headings=${["Name", "Events", "Sent to", "Last notification"]}
      row=${row}
      emptyText="No alerts are configured."
      role="admin"
      commands=${{
        Create: "coflux alerts create NAME --to URL",
        Test: "coflux alerts test NAME",
        Delete: "coflux alerts delete NAME",
      }}
    />
  `;
}

export function Limits({ workspace }) {
  const row = (name, l) => [
    name,
    l.limit ?? "unlimited",
    l.rate ?? "unlimited",
    l.running.length.toLocaleString("en"),
    l.waiting.toLocaleString("en"),
  ];
  return html`
    <${SettingsPage}
      path=${topic("workspaces", workspace, "concurrency")}
      description="How many steps may run concurrently, and how often they may start."
      guide="docs/limits"
      headings=${["Name", "Max concurrency", "Max rate", "Steps running", "Steps waiting"]}
      row=${row}
      emptyText="No limits are configured."
      role="operate"
      commands=${{ Set: "coflux concurrency set NAME 3", Clear: "coflux concurrency clear NAME" }}
    />
  `;
}
