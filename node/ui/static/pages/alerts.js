// The alerts of a workspace: a list, and the controls that create, test, mute and delete them.

import { errorMessage, post, postIdempotent, topic } from "../api.js";
import { ChangeForm, ItemButton, TextField, useChanges, warning } from "../changes.js";
import { confirmAction, showDialog } from "../dialog.js";
import { interval, timestamp, untilText } from "../format.js";
import { useLive } from "../live.js";
import { parseDuration } from "../units.js";
import { html } from "../view.js";
import { SettingsList, declaredText } from "./settings-list.js";

const EVENTS = {
  failed: "a run failed, after all retries",
  "task-failed": "a submitted task failed, and nothing received its error",
  retrying: "a group of calls keeps failing while it is retried, by default for 1 minute",
  recovered: "a schedule or workflow succeeded again",
  missed: "a schedule or trigger could not start a run",
  "not-started": "a run did not start in time",
  "not-finished": "a run did not finish in time",
  skipped: "an unfinished run has held up three runs of its schedule",
  question: "a question has been unanswered for an hour",
  quota: "the workspace or the mesh has used 80% of a quota",
  pool: "a pool cannot provide workers",
  node: "a node has been unreachable for a minute",
  disk: "a disk is full",
  "disk-forecast": "a disk will be full within a week",
  alive: "a heartbeat for an external monitor, without other events",
};
const OPTIONAL_EVENTS = ["disk-forecast", "alive"];
/** These belong to no workflow. */
const MESH_EVENTS = ["quota", "pool", "node", "disk", "disk-forecast", "alive"];

/** How long to wait for a test notification, in ms. A delivery attempt times out after 15 s. */
const TEST_TIMEOUT = 20_000;

export function Alerts({ workspace }) {
  const list = useLive(topic("workspaces", workspace, "alerts"), 5000);
  const changes = useChanges("admin", list.refresh);
  const button = (label, alert, action) => html`
    <${ItemButton}
      changes=${changes}
      label=${label}
      name=${alert.name}
      onClick=${() =>
        changes.run((showProgress) =>
          action({ workspaceId: alert.workspaceId ?? undefined, name: alert.name }, showProgress),
        )}
    />
  `;
  /** @param {API["Alert"]} a */
  const row = (name, a) => [
    name,
    html`
      ${a.on.join(", ")}
      <div class="muted">${optionsText(a)}</div>
      ${a.mutedUntil && html`<b class="wait">muted${untilText(a.mutedUntil)}</b>`}
    `,
    a.to,
    a.trouble // the last error
      ? html`<span class="bad">${a.trouble}</span>`
      : a.sentAt
        ? timestamp(a.sentAt)
        : "none yet",
  ];
  return html`
    <${SettingsList}
      list=${list}
      changes=${changes}
      description="Who is notified when something goes wrong."
      guide="docs/alerts"
      headings=${["Name", "Events", "Sent to", "Last notification"]}
      row=${row}
      actions=${(_, a) => [
        button("Test", a, testAlert),
        a.mutedUntil ? button("Unmute", a, unmuteAlert) : button("Mute", a, muteAlert),
        !a.deployment && button("Delete", a, deleteAlert),
      ]}
      emptyText="No alerts are configured."
    >
      <${ChangeForm}
        changes=${changes}
        title="Add an alert"
        button="Add the alert"
        submit=${(fields) => addAlert(workspace, fields)}
        alternative=${{ button: "Add and test", submit: (fields, show) => addAndTestAlert(workspace, fields, show) }}
      >
        <${TextField} name="name" label="Name" required />
        <${TextField}
          name="to"
          label="Send to"
          help="a webhook URL (Slack, Teams, Discord or your own), an smtp:// URL, or workflow:MODULE/NAME"
          required
        />
        <fieldset>
          <legend>Events</legend>
          ${Object.entries(EVENTS).map(
            ([name, text]) => html`
              <label key=${name} class="choice">
                <input type="checkbox" name="on" value=${name} defaultChecked=${!OPTIONAL_EVENTS.includes(name)} />
                <span>${name} <span class="muted">${text}</span></span>
              </label>
            `,
          )}
        </fieldset>
        <${TextField} name="workflow" label="Workflow" help="optional: MODULE/NAME, which leaves out the events of quotas, pools, nodes and disks" />
        <${TextField} name="after" label="After" help="optional: how long a condition must last, such as 2h" />
        <${TextField}
          name="remind"
          label="Remind every"
          help="how often to report a failure that repeats; leave it empty to report each one"
          defaultValue="1h"
        />
        <label class="choice"><input type="checkbox" name="everywhere" />Apply to all workspaces</label>
      <//>
    <//>
  `;
}

/** @param {API["Alert"]} alert */
function optionsText({ workflow, workspaceId, after, remindMs, deployment }) {
  return [
    workflow && `in ${workflow}`,
    !workspaceId && "in all workspaces",
    after && `after ${interval(after)}`,
    remindMs && `with reminders every ${interval(remindMs)}`,
    deployment && declaredText(deployment),
  ]
    .filter(Boolean)
    .join(", ");
}

async function addAlert(workspace, fields) {
  const { name } = await createAlert(workspace, fields);
  return [`Added alert ${name}. Use Test to check that its notifications arrive.`];
}

async function addAndTestAlert(workspace, fields, showProgress) {
  const alert = await createAlert(workspace, fields);
  const lines = await testAlert(alert, showProgress).catch((e) => [warning(errorMessage(e))]);
  return [`Added alert ${alert.name}.`, ...lines];
}

/** Resolves to the fields that identify the new alert. */
async function createAlert(workspace, fields) {
  const workspaceId = fields.everywhere.checked ? undefined : workspace;
  const name = fields.name.value.trim();
  const workflow = fields.workflow.value.trim() || undefined;
  const on = [...fields.on]
    .filter((box) => box.checked && !(workflow && MESH_EVENTS.includes(box.value)))
    .map((box) => box.value);
  if (on.length === 0) throw new Error("Select at least one event");
  const remind =
    (on.includes("failed") || on.includes("task-failed")) && fields.remind.value.trim();
  await postIdempotent("/api/create_alert", {
    workspaceId,
    name,
    on,
    to: fields.to.value.trim(),
    workflow,
    after: fields.after.value.trim() ? parseDuration(fields.after.value) : undefined,
    remindMs: remind ? parseDuration(remind) : undefined,
  });
  return { workspaceId, name };
}

async function testAlert(alert, showProgress) {
  showProgress(`Sending a test notification for ${alert.name}…`);
  const request = { ...alert, timeoutMs: TEST_TIMEOUT };
  const { delivered, trouble } = await post("/api/test_alert", request, TEST_TIMEOUT);
  if (trouble) {
    throw new Error(
      `The test notification for ${alert.name} was not delivered: ${trouble}. The mesh retries ` +
        "for a day. If the destination is wrong, delete the alert and add it again",
    );
  }
  return delivered
    ? [`Delivered a test notification for ${alert.name}.`]
    : [warning(`the delivery of the test notification for ${alert.name} is not confirmed yet.`)];
}

async function muteAlert(alert) {
  const answer = await showDialog({
    action: "Mute",
    question: `Mute the alert ${alert.name}?`,
    fields: html`<${TextField} name="duration" label="For how long" help="such as 30m or 2d" defaultValue="2h" required autofocus />`,
  });
  if (answer === null) return null;
  const forMs = parseDuration(answer.get("duration"));
  if (forMs < 1000) throw new Error("An alert must be muted for at least a second, such as 30m");
  await post("/api/mute_alert", { ...alert, forMs });
  return [`Muted alert ${alert.name} for ${interval(forMs)}.`];
}

async function unmuteAlert(alert) {
  await post("/api/mute_alert", { ...alert, forMs: 0 });
  return [`Unmuted alert ${alert.name}.`];
}

async function deleteAlert(alert) {
  const scope = alert.workspaceId ? "" : " for all workspaces";
  const details = "Its undelivered notifications are deleted too.";
  if (!(await confirmAction("Delete", `Delete the alert ${alert.name}${scope}?`, details))) {
    return null;
  }
  await post("/api/delete_alert", alert);
  return [`Deleted alert ${alert.name}.`];
}
