// Hash-based routing. Each view has a shareable URL: #/NAME/PART/...?KEY=VALUE.

import { signal } from "./view.js";

function parseHash() {
  const [path, query] = location.hash.replace(/^#\/?/, "").split("?");
  const [name, ...rest] = path.split("/");
  let parts = [];
  try {
    parts = rest.map(decodeURIComponent);
  } catch {
    /* a malformed URL shows the list */
  }
  return { name, parts, query: Object.fromEntries(new URLSearchParams(query)) };
}

/** The current route: { name, parts, query }. */
export const route = signal(parseHash());
addEventListener("hashchange", () => {
  route.value = parseHash();
});

/** The tab title of views that have no fixed title. */
export const pageTitle = signal("");

/** Returns the URL of a view in the current workspace. Empty query values are omitted. */
export function href(name, parts = [], query = {}) {
  const params = Object.entries({ workspace: route.value.query.workspace, ...query }).filter(
    ([, v]) => v !== undefined && v !== null && v !== "",
  );
  const path = [name, ...parts.map(encodeURIComponent)].join("/");
  return `#/${path}${params.length ? `?${new URLSearchParams(params)}` : ""}`;
}

/** Updates the current view's query without adding a history entry. */
export function updateQuery(changes) {
  const { name, parts, query } = route.value;
  history.replaceState(null, "", href(name || "runs", parts, { ...query, ...changes }));
  route.value = parseHash();
}
