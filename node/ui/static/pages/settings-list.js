// The layout that Deployments and the pages under Settings share.

import { Report } from "../changes.js";
import { timestamp, userName } from "../format.js";
import { PageHeader } from "../page-header.js";
import { useDeniedReason } from "../permissions.js";
import { Table } from "../table.js";
import { html } from "../view.js";

/**
 * Lists the items of list, a result of useLive. row(name, item) returns the cells of an item, and
 * actions(name, item) its buttons. changes is the result of useChanges, if the page has any. note
 * precedes the list.
 */
export function SettingsList({
  list: { value, problem },
  changes,
  description,
  guide,
  note,
  headings,
  row,
  actions,
  emptyText,
  children,
}) {
  const items = Array.isArray(value)
    ? value.map((item) => [item.name ?? "", item])
    : Object.entries(value ?? {}).map(([key, item]) => [item.name ?? key, item]);
  items.sort(([a], [b]) => a.localeCompare(b));
  const hasActions = actions && !changes.denied;
  const cells = ([name, item]) =>
    hasActions
      ? [...row(name, item), html`<span class="buttons">${actions(name, item)}</span>`]
      : row(name, item);
  return html`
    <div class="page settings">
      <${PageHeader} />
      <p class="muted">${description} <a class="inline" href=${guide}>Learn more</a></p>
      ${problem && html`<p class="problem">${problem}</p>`}
      ${changes && html`<${Report} changes=${changes} />`}
      ${note}
      ${value && items.length === 0 && html`<p>${emptyText}</p>`}
      <${Table} headings=${hasActions ? [...headings, "Actions"] : headings} rows=${items.map(cells)} />
      ${children}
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

export const changedText = (at, by) => timestamp(at) + (by ? ` by ${userName(by)}` : "");

/** Describes when and where a secret or a variable was set. */
export function originText({ setAt, setBy, workspaceId, deployment = "" }, workspace) {
  const text =
    changedText(setAt, setBy) + (workspaceId === workspace ? "" : " in a base workspace");
  return deployment ? `${text}, ${declaredText(deployment)}` : text;
}

export const declaredText = (deployment) => `declared in the pyproject.toml of ${deployment}`;
