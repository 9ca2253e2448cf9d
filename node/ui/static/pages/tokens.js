// The page for tokens.

import { timestamp, userName } from "../format.js";
import { useLive } from "../live.js";
import { useDeniedReason } from "../permissions.js";
import { html } from "../view.js";
import { ChangeCommands, SettingsList, changedText } from "./settings-list.js";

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
