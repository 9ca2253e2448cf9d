// The environment variables of a workspace, as in 'coflux env'.

import { get, postIdempotent, topic } from "../api.js";
import { ChangeForm, ItemButton, TextField, useChanges, warning } from "../changes.js";
import { confirmAction } from "../dialog.js";
import { useLive } from "../live.js";
import { html, useState } from "../view.js";
import { prepareReport } from "./automation-report.js";
import { queuedReport } from "./queued-report.js";
import { whitespaceWarnings } from "./secrets.js";
import { SettingsList, originText } from "./settings-list.js";

/** Matches the variables, written as NAME=VALUE, that usually hold a credential. */
const LOOKS_SECRET =
  /^(\w*_)?(PASSWORD|PASSWD|SECRET|SECRET_KEY|API_KEY|ACCESS_KEY|PRIVATE_KEY|TOKEN)=.|=\w[\w+]*:\/\/[^/@:]*:[^/@]+@/i;

export function Environment({ workspace }) {
  const path = topic("workspaces", workspace, "env");
  const list = useLive(path, 5000);
  const changes = useChanges("worker", list.refresh);
  const [prefill, setPrefill] = useState(null);
  const change = async (summary, fields) => {
    const report = await prepareReport(workspace);
    const reply = await postIdempotent("/api/change_env", { workspaceId: workspace, ...fields });
    return [
      `${summary}. This applies to new runs.`,
      ...queuedReport(workspace, reply.queued),
      ...reply.warnings.map(warning),
      ...(await report()),
    ];
  };
  const set = async (fields) => {
    const name = fields.name.value.trim();
    const original = prefill?.name === name ? prefill.value : undefined;
    // A text area turns every line break into \n.
    const unedited = fields.value.value === original?.replace(/\r\n?/g, "\n");
    const value = unedited ? original : fields.value.value;
    const current = (await get(path))[name];
    const replaces =
      current?.workspaceId === workspace &&
      !current.deployment &&
      ![original, value].includes(current.value);
    if (
      replaces &&
      !(await confirmAction(
        "Replace",
        `Replace the variable ${name}?`,
        `Its value is:\n\n${current.value}`,
      ))
    ) {
      return null;
    }
    const mayReveal = (reason) =>
      confirmAction(
        "Set the variable",
        `Set ${name} as a variable?`,
        `${reason}\n\nEveryone who can read the workspace can read ${name}. If it holds a credential, ` +
          `set it under Secrets, and list it in pyproject.toml: [tool.coflux] secrets = ["${name}"]`,
      );
    if (LOOKS_SECRET.test(`${name}=${value}`) && !(await mayReveal(""))) return null;
    const send = (refuseSecrets) =>
      change(`Set ${name}`, { set: { [name]: value }, refuseSecrets });
    const lines = await send(true).catch(async (error) => {
      if (error.details?.set !== "secret") throw error;
      return (await mayReveal(`Warning: ${error.message}.`)) && send(undefined);
    });
    if (!lines) return null;
    setPrefill(null);
    if (!unedited && original?.includes("\r")) {
      lines.push(warning(`the line breaks in ${name} are now LF. To keep CR, use coflux env set.`));
    }
    return [...lines, ...whitespaceWarnings(name, value)];
  };
  const remove = async (name) =>
    (await confirmAction("Delete", `Delete the variable ${name}?`)) &&
    change(`Deleted ${name}`, { delete: [name] });
  const actions = (name, { value, workspaceId, deployment }) =>
    deployment && workspaceId === workspace
      ? null
      : html`
    <${ItemButton} changes=${changes} label="Change" name=${name} onClick=${() => setPrefill({ name, value })} />
    ${
      workspaceId === workspace &&
      html`<${ItemButton} changes=${changes} label="Delete" name=${name} onClick=${() => changes.run(() => remove(name))} />`
    }
  `;
  return html`
    <${SettingsList}
      list=${list}
      changes=${changes}
      description="Environment variables for the code of this workspace. Everyone who can read the workspace can read them."
      guide="docs/settings"
      headings=${["Name", "Value", "Updated"]}
      row=${(name, v) => [name, html`<pre>${v.value}</pre>`, originText(v, workspace)]}
      actions=${actions}
      emptyText="No variables are set."
    >
      <${ChangeForm} changes=${changes} title="Set a variable" button="Set the variable" submit=${set} prefill=${prefill}>
        <${TextField} name="name" label="Name" help="such as DB_HOST" required />
        <${TextField} as="textarea" name="value" label="Value" />
      <//>
    <//>
  `;
}
