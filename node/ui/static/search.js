// Search, which Ctrl-K, ⌘K or / opens: pages, workflows, runs, nodes, and what can be done with the run in view.

import { topic } from "./api.js";
import { now } from "./connection.js";
import { useLive } from "./live.js";
import { href, place } from "./router.js";
import { ago, count } from "./format.js";
import { html, signal, useEffect, useRef, useState } from "./view.js";

const open = signal(false);
const SHOWN = 12;
const RUN = /^(R[0-9A-Za-z]{3,})(?::\d+){0,2}$/; // the id of a step or an execution leads to its run

/**
 * Sorts entries by how well a text finds them, and leaves out the others. Each word of the text has to be in the entry's name or among
 * its other words. The beginning of the name counts most, then the beginning of a word.
 */
export function find(entries, text) {
  const words = text.toLowerCase().split(/\s+/).filter(Boolean);
  const score = ({ name, more = "" }) => {
    let sum = 0;
    for (const word of words) {
      const at = name.toLowerCase().indexOf(word);
      if (at === 0) sum += 4;
      else if (at > 0) sum += /[\p{L}\p{N}]/u.test(name[at - 1]) ? 2 : 3;
      else if (more.toLowerCase().includes(word)) sum += 1;
      else return 0;
    }
    return sum || 1;
  };
  return entries
    .map((entry) => ({ entry, found: score(entry) }))
    .filter(({ found }) => found > 0)
    .sort((a, b) => b.found - a.found)
    .map(({ entry }) => entry);
}

/** The button in the rail. */
export function SearchButton() {
  return html`
    <button
      class="search-button"
      onClick=${() => {
        open.value = true;
      }}
    >
      <span>Search</span>
      <kbd>${/Mac|iPhone|iPad/.test(navigator.platform) ? "⌘K" : "Ctrl K"}</kbd>
    </button>
  `;
}

/** The dialog. pages is the table of views. */
export function Search({ workspace, pages }) {
  useEffect(() => {
    const press = (event) => {
      const hot =
        event.key.toLowerCase() === "k" &&
        (event.ctrlKey || event.metaKey) &&
        !event.shiftKey &&
        !event.altKey;
      // Where a list has a filter, / goes there.
      const slash =
        event.key === "/" &&
        !event.ctrlKey &&
        !event.metaKey &&
        !event.altKey &&
        !event.target.closest("input, textarea, select") &&
        !document.querySelector("#filter, #log-filter");
      if (!hot && !slash) return;
      event.preventDefault();
      open.value = hot ? !open.value : true;
    };
    addEventListener("keydown", press);
    return () => removeEventListener("keydown", press);
  }, []);
  return open.value && workspace ? html`<${Finder} workspace=${workspace} pages=${pages} />` : null;
}

/** All that can be found: { kind, name, more, note, to } or, in place of an address, act. */
function useEntries(workspace, pages, text) {
  const flows = Object.values(
    useLive(topic("workspaces", workspace, "workflows"), 20_000).value ?? {},
  );
  const search = text.length > 1 ? text : "";
  const runs =
    useLive(
      `/api/runs?${new URLSearchParams({ workspaceId: workspace, limit: search ? SHOWN : 100, ...(search && { search }) })}`,
      5000,
    ).value?.runs ?? [];
  const nodes = useLive("/api/nodes", 2000).value?.nodes ?? [];
  const id = text.match(RUN)?.[1];
  const known = runs.some((r) => r.runId === id);
  const older = useLive(
    id && !known ? topic("workspaces", workspace, "runs", id, "steps", "1") : "",
    60_000,
  ).value; // also an archived one
  const actions = [
    ...document.querySelectorAll(".actions button:not(:disabled), .actions a, .tabs button"),
  ]; // what the page itself offers now
  return [
    ...(older ? [{ kind: "Run", name: id, note: older.target, to: href("run", [id]) }] : []),
    ...pages
      .filter((p) => p.title ?? p.about)
      .map((p) => ({ kind: "Page", name: p.title ?? p.about, to: href(p.name) })),
    ...actions.map((element) => ({
      kind: "This run",
      name: element.textContent.trim(),
      more: "run action",
      act: () => element.click(),
    })),
    ...flows.map((f) => ({
      kind: "Workflow",
      name: f.target,
      more: `${f.module} run start ${f.description ?? ""}`,
      note: f.module,
      to: href("workflows", [f.module, f.target]),
    })),
    ...nodes.map((n) => ({
      kind: "Node",
      name: n.name,
      more: `node ${n.http ?? ""}`,
      note: `${n.state} · ${count(n.slots ?? 0, "slot")}`,
      to: href("nodes"),
    })),
    ...["failed", "running", "waiting"].map((state) => ({
      kind: "Page",
      name: `Runs that ${{ failed: "have failed", running: "are running", waiting: "wait for you" }[state]}`,
      more: state,
      to: href("runs", [], { q: state }),
    })),
    ...runs.map((r) => ({
      kind: "Run",
      name: r.runId,
      more: `${r.target} ${r.arguments ?? ""} ${r.status} ${search}`,
      state: r.status,
      note: `${r.target}(${r.arguments ?? ""}) · ${ago(now.peek() - r.createdAt)}`,
      to: href("run", [r.runId]),
    })),
    ...(search
      ? [{ kind: "Runs", name: `All runs with ${search}`, to: href("runs", [], { q: search }) }]
      : []),
    ...(search
      ? [
          {
            kind: "Page",
            name: `Search the documentation for ${search}`,
            act: () => {
              location.href = `docs/search?${new URLSearchParams({ q: search })}`;
            },
          },
        ]
      : []),
    {
      kind: "Page",
      name: "Documentation",
      more: "help",
      act: () => {
        location.href = "docs/";
      },
    },
  ];
}

function Finder({ workspace, pages }) {
  const dialog = useRef(null);
  const [text, setText] = useState("");
  const [at, setAt] = useState(0);
  const wanted = text.trim().replace(RUN, "$1");
  const found = find(useEntries(workspace, pages, wanted), wanted).slice(0, SHOWN);
  const chosen = Math.min(at, found.length - 1);
  useEffect(() => {
    dialog.current.showModal();
  }, []);
  useEffect(() => {
    dialog.current.querySelector("[aria-selected=true]")?.scrollIntoView({ block: "nearest" });
  }, [chosen]);
  const go = (entry) => {
    dialog.current.close();
    if (entry.act) entry.act();
    else location.hash = entry.to;
  };
  const press = (event) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step && found.length > 0) setAt((chosen + step + found.length) % found.length);
    else if (event.key === "Enter" && found[chosen]) go(found[chosen]);
    else return;
    event.preventDefault();
  };
  return html`
    <dialog
      ref=${dialog}
      class="search card"
      aria-label="Search"
      onClose=${() => {
        open.value = false;
      }}
      onClick=${(event) => event.target === dialog.current && dialog.current.close()}
    >
      <input
        type="text"
        role="combobox"
        aria-label="Search"
        aria-expanded="true"
        aria-controls="found"
        aria-activedescendant=${found.length > 0 ? `found-${chosen}` : null}
        autofocus
        spellcheck="false"
        autocomplete="off"
        placeholder="Run, workflow, node, page or action"
        value=${text}
        onInput=${(event) => {
          setText(event.target.value);
          setAt(0);
        }}
        onKeyDown=${press}
      />
      <ul id="found" role="listbox">
        ${found.map(
          (entry, i) => html`
            <li
              key=${`${entry.kind} ${entry.name} ${entry.note}`}
              id=${`found-${i}`}
              role="option"
              aria-selected=${i === chosen}
              onClick=${() => go(entry)}
            >
              <span class="kind">${entry.kind}</span>
              ${entry.state && html`<i class=${`state ${entry.state}`} title=${entry.state}></i>`}
              <b>${entry.name}</b>
              <span class="quiet">${entry.note ?? ""}</span>
            </li>
          `,
        )}
      </ul>
      ${found.length === 0 && html`<p class="quiet">Nothing is called like this.</p>`}
    </dialog>
  `;
}
