// The state view: the values that workflows keep between runs, their locks and their history.

import { errorMessage, get, parse, postIdempotent, topic } from "../api.js";
import { ItemButton, Report, useChanges } from "../changes.js";
import { confirmAction } from "../dialog.js";
import { count, escapeInvisible, timestamp, userName } from "../format.js";
import { useLive } from "../live.js";
import { PageHeader } from "../page-header.js";
import { RoleNote, useDeniedReason } from "../permissions.js";
import { toJSON } from "../plain-json.js";
import { href } from "../router.js";
import { Value } from "../run/value.js";
import { Table } from "../table.js";
import { plainText, replacedTypes, withTypes } from "../typed-edit.js";
import { html, useState } from "../view.js";

const MAX_STATES = 200; // the rest are reachable through the filter

export function State({ workspace, parts: [name] }) {
  return name
    ? html`<${Details} workspace=${workspace} name=${name} />`
    : html`<${List} workspace=${workspace} />`;
}

function List({ workspace }) {
  const { value, problem } = useLive(topic("workspaces", workspace, "state"), 3000);
  const [filter, setFilter] = useState("");
  const all = Object.entries(value ?? {}).sort(([a], [b]) => a.localeCompare(b));
  const rows = all.filter(([name]) => name.toLowerCase().includes(filter.toLowerCase()));
  return html`
    <div class="page settings">
      <${PageHeader}>
        ${
          all.length > 10 &&
          html`
            <input
              type="search"
              aria-label="Filter by name"
              placeholder="Filter"
              value=${filter}
              onInput=${(event) => setFilter(event.target.value)}
            />
          `
        }
      <//>
      ${problem && html`<p class="problem">${problem}</p>`}
      ${
        value &&
        all.length === 0 &&
        html`
          <p>
            No workflow has stored state. To keep a value between runs:${" "}
            <code>coflux.State("last_id", default=0)</code>
          </p>
          <p><a href="docs/caching#state-between-runs">More about state</a></p>
        `
      }
      <${Table}
        headings=${["Name", "Value", "Changed", "Lock"]}
        rows=${rows
          .slice(0, MAX_STATES)
          .map(([name, state]) => [
            html`<a href=${href("state", [name])}>${name}</a>`,
            state.current
              ? html`<code>${escapeInvisible(state.current.preview)}</code>`
              : "no value",
            state.current && html`<${Change} workspace=${workspace} version=${state.current} />`,
            html`<${Lock} state=${state} />`,
          ])}
      />
      ${
        rows.length > MAX_STATES &&
        html`<p class="muted">${count(rows.length - MAX_STATES, "more name")}: use the filter.</p>`
      }
    </div>
  `;
}

function Details({ workspace, name }) {
  const path = topic("workspaces", workspace, "state", name);
  const { value: state, problem, refresh } = useLive(path, 3000);
  const current = state?.current;
  const changes = useChanges("operate", refresh);
  const restore = async ({ version, preview }) => {
    const details = `This sets ${name} to ${preview}.`;
    if (!(await confirmAction("Restore", `Restore version ${version}?`, details))) return null;
    await postIdempotent("/api/set_state", { workspaceId: workspace, name, version });
    return [`Restored the value of version ${version}.`];
  };
  const restoreButton = (version, i) =>
    i > 0 &&
    !version.deleted &&
    html`
      <${ItemButton}
        changes=${changes}
        label="Restore"
        name=${`version ${version.version}`}
        onClick=${() => changes.run(() => restore(version))}
      />
    `;
  return html`
    <div class="page settings">
      <div class="top">
        <h1>${name}</h1>
        <a class="button" href=${href("state")}>All state</a>
      </div>
      ${problem && html`<p class="problem">${problem}</p>`}
      ${
        state &&
        html`
          <section>
            ${
              current
                ? html`
                  <${Value}
                    key=${versionKey(current)}
                    value=${current.content?.value}
                    eager
                  />
                  <p>Changed ${html`<${Change} workspace=${workspace} version=${current} />`}</p>
                `
                : html`<p>There is no value, so workflows get the default from their code.</p>`
            }
            <p><${Lock} state=${state} /></p>
          </section>
          <${Editor}
            workspace=${workspace}
            name=${name}
            current=${current}
            done=${refresh}
          />
          <${RoleNote} role="operate" action="Setting, deleting or restoring a state" />
          ${state.history && html`<h2>History</h2>`}
          <${Report} changes=${changes} />
          <${Table}
            headings=${["Version", "Value", "Changed", ...(changes.denied ? [] : ["Actions"])]}
            rows=${(state.history ?? []).map((version, i) => [
              version.version,
              version.deleted ? "deleted" : html`<code>${escapeInvisible(version.preview)}</code>`,
              html`<${Change} workspace=${workspace} version=${version} />`,
              ...(changes.denied ? [] : [restoreButton(version, i)]),
            ])}
          />
        `
      }
    </div>
  `;
}

/** Returns a value as JSON, or "" if it is large, has a masked secret, or has no JSON form. */
function editableJSON(content) {
  return content && !content.masked && content.value.type !== "blob"
    ? plainText(content.value.data)
    : "";
}

const versionKey = (current) => (current ? `${current.workspaceId}/${current.version}` : "");

/**
 * The field follows the current value until the user edits it.
 * @param {Props<{ current: API["StateVersion"] }>} props
 */
function Editor({ workspace, name, current, done }) {
  const [edit, setEdit] = useState(null); // { text, base }; base is current when editing began
  const initial = editableJSON(current?.content);
  const text = edit?.text ?? initial;
  const deletable = current?.workspaceId === workspace;
  const [problem, setProblem] = useState("");
  const denied = useDeniedReason("operate");
  const target = JSON.stringify({ workspaceId: workspace, name });
  const send = (path, body) => {
    setProblem("");
    postIdempotent(path, body).then(
      () => {
        setEdit(null);
        done();
      },
      (error) => setProblem(errorMessage(error)),
    );
  };
  const set = async (event) => {
    event.preventDefault();
    try {
      JSON.parse(text);
    } catch {
      setProblem('The value is not valid JSON. Put a string in double quotes: "2026-01-31".');
      return;
    }
    if (text === initial) {
      setEdit(null);
      setProblem("Nothing to set: this is the current value.");
      return;
    }
    try {
      const content = edit.base?.content;
      const data = withTypes(parse(text), editableJSON(content) ? content.value.data : undefined);
      if (!(await confirmOverwrite(workspace, name, versionKey(edit.base)))) return;
      const loss = edit.base ? describeLoss(name, content, data) : "";
      if (
        loss &&
        !(await confirmAction("Set", "Replace Python objects with plain values?", loss))
      ) {
        return;
      }
      send("/api/set_state", { workspaceId: workspace, name, pythonValue: toJSON({ data }) });
    } catch (error) {
      setProblem(errorMessage(error));
    }
  };
  const remove = async () => {
    if (await confirmAction("Delete", `Delete the value of ${name}?`)) {
      send("/api/delete_state", target);
    }
  };
  return html`
    <section>
      <form class="state-editor" onSubmit=${set}>
        <input
          aria-label="New value as JSON"
          placeholder="New value as JSON"
          value=${text}
          onInput=${(event) => setEdit({ text: event.target.value, base: edit ? edit.base : current })}
        />${" "}
        <button disabled=${denied !== ""} title=${denied}>Set</button>${" "}
        <button type="button" disabled=${denied !== "" || !deletable} title=${denied} onClick=${remove}>
          Delete
        </button>
      </form>
      ${problem && html`<p class="problem" role="alert">${problem}</p>`}
    </section>
  `;
}

/**
 * Describes the types that an edit may lose. It returns "" only if the field showed the whole value,
 * its encoded data recorded all its types, and the edit has replaced none of them.
 * @param {string} name
 * @param {API["StateVersion"]["content"] | undefined} content
 * @param {any} data the edited value, encoded
 */
function describeLoss(name, content, data) {
  const restored = "Only the types that the state declares are restored.";
  if (!content || editableJSON(content) === "") {
    return `The field cannot show the value of ${name}, so your JSON replaces all of it. ${restored}`;
  }
  if (content.exact || content.value.references?.length) {
    return `${name} contains objects that JSON cannot express, such as a dataclass or an enum. ${restored}`;
  }
  const types = replacedTypes(content.value.data, data);
  return types.length > 0 ? `Your edit removes or replaces: ${types.join(", ")}. ${restored}` : "";
}

/** Asks before replacing a version other than base. The page may not show the newest one yet. */
async function confirmOverwrite(workspace, name, base) {
  const { current } = await get(topic("workspaces", workspace, "state", name));
  if (versionKey(current) === base) return true;
  const change = current ? `changed to ${current.preview}` : "been deleted";
  return confirmAction(
    "Set",
    "Set your value anyway?",
    `${name} has ${change} since you began editing.`,
  );
}

/** @param {Props<{ version: API["StateVersion"] }>} props */
function Change({ workspace, version: { workspaceId, setAt, runId, workflow, setBy } }) {
  const author = runId
    ? html`<a href=${href("run", [runId])}>${workflow} (${runId})</a>`
    : (userName(setBy) ?? "a user");
  return html`${timestamp(setAt)} by ${author}${workspaceId !== workspace && " in a base workspace"}`;
}

/** @param {Props<{ state: API["State"] }>} props */
function Lock({ state: { lockedBy, waiting } }) {
  if (!lockedBy) return html`<span class="muted">Not locked</span>`;
  return html`
    Locked by <a href=${href("run", [lockedBy])}>${lockedBy}</a>${waiting > 0 && `, ${count(waiting, "run")} waiting`}
  `;
}
