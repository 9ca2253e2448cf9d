// The secrets of a workspace. They can be set and deleted, but never read.

import { get, postIdempotent, topic } from "../api.js";
import { ChangeForm, ItemButton, TextField, useChanges, warning } from "../changes.js";
import { confirmAction } from "../dialog.js";
import { count } from "../format.js";
import { useLive } from "../live.js";
import { html, useState } from "../view.js";
import { SettingsList, originText } from "./settings-list.js";

export function Secrets({ workspace }) {
  const path = topic("workspaces", workspace, "secrets");
  const list = useLive(path, 5000);
  const changes = useChanges("operate", list.refresh);
  const [prefill, setPrefill] = useState(null);
  const loss = "Its value cannot be recovered.";
  const set = async (fields) => {
    const name = fields.name.value.trim();
    const value = fields.value.value.replace(/\n$/, ""); // as in the CLI
    const latest = (await get(path))[name];
    if (latest?.workspaceId === workspace) {
      const details = `It was set ${originText(latest, workspace)}. ${loss}`;
      if (!(await confirmAction("Replace", `Replace the secret ${name}?`, details))) return null;
    }
    await postIdempotent("/api/set_secret", { workspaceId: workspace, name, value });
    return [`Set secret ${name}.`, ...whitespaceWarnings(name, value)];
  };
  const remove = async (name) => {
    const details = `${neededText((await get(path))[name]?.neededBy)}\n\n${loss}`;
    if (!(await confirmAction("Delete", `Delete the secret ${name}?`, details))) return null;
    await postIdempotent("/api/delete_secret", { workspaceId: workspace, name });
    return [`Deleted secret ${name}.`];
  };
  /** @param {API["Secret"]} s */
  const row = (name, s) => [
    name,
    html`
      ${originText(s, workspace)}
      ${s.locked && html` <span class="bad">unreadable since the mesh was restored: set it again</span>`}
    `,
  ];
  const actions = (name, s) => html`
    <${ItemButton} changes=${changes} label="Change" name=${name} onClick=${() => setPrefill({ name, value: "" })} />
    ${
      s.workspaceId === workspace &&
      html`<${ItemButton} changes=${changes} label="Delete" name=${name} onClick=${() => changes.run(() => remove(name))} />`
    }
  `;
  // A password field would drop the line breaks of a private key.
  return html`
    <${SettingsList}
      list=${list}
      changes=${changes}
      description="Passwords and keys that tasks can read. Their values are never shown."
      guide="docs/settings"
      headings=${["Name", "Updated"]}
      row=${row}
      actions=${actions}
      emptyText="No secrets are configured."
    >
      <${ChangeForm} changes=${changes} title="Set a secret" button="Set the secret" submit=${set} prefill=${prefill}>
        <${TextField} name="name" label="Name" help="such as DATABASE_URL" required />
        <${TextField} as="textarea" class="masked" name="value" label="Value" help="at least 8 characters" required />
      <//>
    <//>
  `;
}

/** @param {API["Secret"]["neededBy"]} needed */
function neededText(needed) {
  if (!needed) return "";
  const others = needed.targets > 1 ? ` and ${count(needed.targets - 1, "other")}` : "";
  return `It is declared by ${needed.target}${others}, whose runs will fail without it.`;
}

/** Warns about whitespace around a value, which users cannot see. */
export function whitespaceWarnings(name, value) {
  const ends = [/^\s/.test(value) && "begins", /\s$/.test(value) && "ends"].filter(Boolean);
  if (ends.length === 0) return [];
  const found = `${ends.join(" and ")} with spaces, tabs or newlines`;
  return [warning(`the value of ${name} ${found}, which are stored as part of it.`)];
}
