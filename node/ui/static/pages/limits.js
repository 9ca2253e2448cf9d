// The concurrency and rate limits of a workspace, and their overrides.

import { get, postIdempotent, topic } from "../api.js";
import { ChangeForm, ItemButton, TextField, useChanges, warning } from "../changes.js";
import { confirmAction } from "../dialog.js";
import { mayOverwrite } from "../edits.js";
import { count } from "../format.js";
import { useLive } from "../live.js";
import { parseCount } from "../units.js";
import { html, useState } from "../view.js";
import { SettingsList, changedText, declaredText } from "./settings-list.js";

const MAX_SUGGESTIONS = 10;

const boundText = ({ limit, rate }) => [limit, rate].filter((v) => v !== null).join(" and ");

/** @param {API["Limit"] | undefined} limit */
const currentText = (limit) => (limit && boundText(limit)) || "unlimited";

export function Limits({ workspace }) {
  const path = topic("workspaces", workspace, "concurrency");
  const list = useLive(path, 5000);
  const changes = useChanges("operate", list.refresh);
  const [editing, setEditing] = useState(null); // { prefill, seen }
  const set = async (fields) => {
    const [name, text] = [fields.name.value.trim(), fields.value.value.trim()];
    const bound = text.includes("/") ? { rate: text } : { limit: parseCount(text) };
    const latest = (await get(path))[name];
    const isEdited = editing?.prefill.name === name;
    if (isEdited && !(await mayOverwrite(name, editing.seen, currentText(latest)))) return null;
    const question = otherKindQuestion(name, bound, latest);
    if (question && !(await confirmAction("Set the limit", `Change ${name}?`, question))) {
      return null;
    }
    await postIdempotent("/api/set_concurrency", { workspaceId: workspace, name, ...bound });
    setEditing(null);
    return [
      bound.rate
        ? `The rate limit of ${name} is now ${text}.`
        : `At most ${count(bound.limit, "step")} using ${name} can now run concurrently.`,
      ...(list.value ? unusedWarnings(name, list.value) : []),
    ];
  };
  const clear = async (name) => {
    const details = "Only the limit in the code will apply.";
    if (!(await confirmAction("Clear", `Clear the override of ${name}?`, details))) return null;
    await postIdempotent("/api/clear_concurrency", { workspaceId: workspace, name });
    return [`Cleared the override of ${name}.`];
  };
  /** @param {API["Limit"]} l */
  const row = (name, l) => [
    name,
    l.limit ?? "unlimited",
    l.rate ?? "unlimited",
    l.running.length.toLocaleString("en"),
    l.waiting.toLocaleString("en"),
    [
      ...(l.project ? [`${boundText(l.project)} (${declaredText(l.project.deployment)})`] : []),
      ...new Set(l.declared.map(boundText)),
    ].join(", ") || "none",
    l.set ? `${boundText(l.set)}, set ${changedText(l.set.setAt, l.set.setBy)}` : "none",
  ];
  const actions = (name, l) => html`
    <${ItemButton}
      changes=${changes}
      label="Change"
      name=${name}
      onClick=${() => setEditing({ prefill: { name, value: l.limit ?? l.rate ?? "" }, seen: currentText(l) })}
    />
    ${l.set && html`<${ItemButton} changes=${changes} label="Clear" name=${name} onClick=${() => changes.run(() => clear(name))} />`}
  `;
  return html`
    <${SettingsList}
      list=${list}
      changes=${changes}
      description="How many steps may run concurrently, and how often they may start."
      guide="docs/limits"
      headings=${["Name", "Max concurrency", "Max rate", "Steps running", "Steps waiting", "In the code", "Override"]}
      row=${row}
      actions=${actions}
      emptyText="No limits are configured."
    >
      <${ChangeForm} changes=${changes} title="Override a limit" button="Set the limit" submit=${set} prefill=${editing?.prefill}>
        <${TextField} name="name" label="Name" required />
        <${TextField}
          name="value"
          label="Limit"
          help="a number of concurrent steps, or a rate such as 10/m; with 0, no step starts"
          required
        />
      <//>
    <//>
  `;
}

/**
 * Returns a question if bound would add a second kind of limit instead of changing the current one.
 * @param {string} name
 * @param {{ limit?: number, rate?: string }} bound
 * @param {{ limit?: number | null, rate?: string | null }} [current]
 */
function otherKindQuestion(name, bound, { limit = null, rate = null } = {}) {
  if (bound.rate && rate === null && limit !== null) {
    return (
      `${name} has a concurrency limit of ${limit}. To change it, cancel and enter a number.` +
      `\n\nKeep that limit, and add a rate limit of ${bound.rate}?`
    );
  }
  if (!bound.rate && limit === null && rate !== null) {
    return (
      `${name} has a rate limit of ${rate}. To change it, cancel and enter a rate, such as ` +
      `${bound.limit}/${rate.split("/")[1]}.\n\nKeep that rate, and add a concurrency limit of ${bound.limit}?`
    );
  }
  return "";
}

/** Warns if no task uses the limit called name, since the name may be misspelled. */
function unusedWarnings(name, limits) {
  const declared = Object.keys(limits).filter((other) => limits[other].declared.length > 0);
  const covers = (other) =>
    other === name || (other.includes("{") && name.startsWith(other.split("{")[0]));
  if (declared.some(covers)) return [];
  const more = declared.length - MAX_SUGGESTIONS;
  const known =
    declared.slice(0, MAX_SUGGESTIONS).join(", ") +
    (more > 0 ? `, and ${more} more in the table` : "");
  return [warning(`no available task uses ${name}.${known && ` The code uses: ${known}.`}`)];
}
