// The search dialog (Ctrl-K, ⌘K or /): pages, workflows, runs, nodes, and actions on the current
// run.

import { topic, withQuery } from "./api.js";
import { now } from "./connection.js";
import { ago, count } from "./format.js";
import { useLive } from "./live.js";
import { href, pageHref } from "./router.js";
import { sections } from "./routes.js";
import { html, signal, useEffect, useRef, useState } from "./view.js";

const open = signal(false);
const MAX_RESULTS = 12;
const RUN_ID = /^(R[0-9A-Za-z]{3,})(?::\d+){0,2}$/; // step and execution IDs resolve to their run

/**
 * Returns the entries that match text, best match first. Every word must occur in the entry's name
 * or keywords. A match at the start of the name ranks highest, followed by one at the start of a
 * word. Fallback entries, which repeat the text, come last.
 */
export function rank(entries, text) {
  const words = text.toLowerCase().split(/\s+/).filter(Boolean);
  const score = ({ name, keywords = "", isFallback }) => {
    if (isFallback) return 0.5;
    let sum = 0;
    for (const word of words) {
      const index = name.toLowerCase().indexOf(word);
      if (index === 0) sum += 4;
      else if (index > 0) sum += /[\p{L}\p{N}]/u.test(name[index - 1]) ? 2 : 3;
      else if (keywords.toLowerCase().includes(word)) sum += 1;
      else return 0;
    }
    return sum || 1;
  };
  return entries
    .map((entry) => ({ entry, relevance: score(entry) }))
    .filter(({ relevance }) => relevance > 0)
    .sort((a, b) => b.relevance - a.relevance)
    .map(({ entry }) => entry);
}

/** Returns an entry for every page. */
export function pageEntries() {
  return [
    ...sections.flatMap(({ title, pages }) =>
      pages.map((page) => ({
        kind: "Page",
        name: page.title,
        keywords: `${title} ${page.name} ${page.keywords}`,
        note: title === page.title ? "" : title,
        to: pageHref(page),
      })),
    ),
    { kind: "Page", name: "Documentation", keywords: "docs help manual guides", to: "docs/" },
  ];
}

/** The search button in the sidebar. */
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

/** Handles the shortcuts and renders the dialog. */
export function Search({ workspace }) {
  useEffect(() => {
    const onKeyDown = (event) => {
      const shortcut =
        event.key.toLowerCase() === "k" &&
        (event.ctrlKey || event.metaKey) &&
        !event.shiftKey &&
        !event.altKey;
      // On views with a filter, "/" focuses the filter instead.
      const slash =
        event.key === "/" &&
        !event.ctrlKey &&
        !event.metaKey &&
        !event.altKey &&
        !event.target.closest("input, textarea, select") &&
        !document.querySelector("#filter, #log-filter");
      if (!shortcut && !slash) return;
      event.preventDefault();
      open.value = shortcut ? !open.value : true;
    };
    addEventListener("keydown", onKeyDown);
    return () => removeEventListener("keydown", onKeyDown);
  }, []);
  return open.value && workspace ? html`<${SearchDialog} workspace=${workspace} />` : null;
}

/**
 * Returns all searchable entries: { kind, name, keywords, note }, with either to (a URL) or action.
 */
function useEntries(workspace, text) {
  const workflows = Object.values(
    useLive(topic("workspaces", workspace, "workflows"), 20_000).value ?? {},
  );
  const search = text.length > 1 ? text : "";
  const runs =
    useLive(
      withQuery("/api/runs", {
        workspaceId: workspace,
        limit: search ? MAX_RESULTS : 100,
        ...(search && { search }),
      }),
      5000,
    ).value?.runs ?? [];
  const nodes = useLive("/api/nodes", 2000).value?.nodes ?? [];
  const id = text.match(RUN_ID)?.[1];
  const isListed = runs.some((r) => r.runId === id);
  // Also finds archived runs.
  const olderRun = useLive(
    id && !isListed ? topic("workspaces", workspace, "runs", id, "steps", "1") : "",
    60_000,
  ).value;
  // The actions that the current view offers. Menu buttons are excluded, because they take effect
  // immediately and only the menu shows which step they apply to.
  const actions = [
    ...document.querySelectorAll(
      ".actions button:not(:disabled, [role=menuitem]), .actions a, .tabs button",
    ),
  ];
  return [
    ...(olderRun ? [{ kind: "Run", name: id, note: olderRun.target, to: href("run", [id]) }] : []),
    ...pageEntries(),
    ...actions.map((element) => ({
      kind: "This run",
      name: element.textContent.trim(),
      keywords: "run action",
      action: () => element.click(),
    })),
    ...workflows.map((w) => ({
      kind: "Workflow",
      name: w.target,
      keywords: `${w.module} run start ${w.description ?? ""}`,
      note: w.module,
      to: href("workflows", [w.module, w.target]),
    })),
    ...nodes.map((n) => ({
      kind: "Node",
      name: n.name,
      keywords: `node ${n.http ?? ""}`,
      note: `${n.state} · ${count(n.slots ?? 0, "slot")}`,
      to: href("nodes"),
    })),
    ...["failed", "running", "waiting"].map((state) => ({
      kind: "Page",
      name: { failed: "Failed runs", running: "Active runs", waiting: "Runs waiting for you" }[
        state
      ],
      keywords: state,
      to: href("runs", [], { q: state }),
    })),
    ...runs.map((r) => ({
      kind: "Run",
      name: r.runId,
      keywords: `${r.target} ${r.arguments ?? ""} ${r.status} ${search}`,
      state: r.status,
      note: `${r.target}(${r.arguments ?? ""}) · ${ago(now.peek() - r.createdAt)}`,
      to: href("run", [r.runId]),
    })),
    ...(search
      ? [
          {
            kind: "Runs",
            isFallback: true,
            name: `All runs matching ${search}`,
            to: href("runs", [], { q: search }),
          },
        ]
      : []),
    ...(search
      ? [
          {
            kind: "Page",
            isFallback: true,
            name: `Search the documentation for ${search}`,
            to: `docs/search?${new URLSearchParams({ q: search })}`,
          },
        ]
      : []),
  ];
}

function SearchDialog({ workspace }) {
  const dialog = useRef(null);
  const [text, setText] = useState("");
  const [cursor, setCursor] = useState(0);
  const query = text.trim().replace(RUN_ID, "$1");
  const matches = rank(useEntries(workspace, query), query);
  const results = matches.filter((entry, i) => i < MAX_RESULTS || entry.isFallback);
  const active = Math.min(cursor, results.length - 1);
  useEffect(() => {
    dialog.current.showModal();
  }, []);
  useEffect(() => {
    dialog.current.querySelector("[aria-selected=true]")?.scrollIntoView({ block: "nearest" });
  }, [active]);
  const activate = (entry) => {
    dialog.current.close();
    if (entry.action) entry.action();
    else location.href = entry.to;
  };
  const onKeyDown = (event) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step && results.length > 0) setCursor((active + step + results.length) % results.length);
    else if (event.key === "Enter" && results[active]) activate(results[active]);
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
        aria-controls="search-results"
        aria-activedescendant=${results.length > 0 ? `search-result-${active}` : null}
        autofocus
        spellcheck="false"
        autocomplete="off"
        placeholder="Run, workflow, node, page or action"
        value=${text}
        onInput=${(event) => {
          setText(event.target.value);
          setCursor(0);
        }}
        onKeyDown=${onKeyDown}
      />
      <ul id="search-results" role="listbox">
        ${results.map(
          (entry, i) => html`
            <li
              key=${`${entry.kind} ${entry.name} ${entry.note}`}
              id=${`search-result-${i}`}
              role="option"
              aria-selected=${i === active}
              onClick=${() => activate(entry)}
            >
              <span class="kind">${entry.kind}</span>
              ${entry.state && html`<i class=${`state ${entry.state}`} title=${entry.state}></i>`}
              <b>${entry.name}</b>
              <span class="muted">${entry.note ?? ""}</span>
            </li>
          `,
        )}
      </ul>
      ${results.length === 0 && html`<p class="muted">No results.</p>`}
      ${query && matches.length > results.length && html`<p class="muted">Showing the best ${MAX_RESULTS} matches. Keep typing to find others.</p>`}
    </dialog>
  `;
}
