// Hash-based routing. Each view has a shareable URL: #/NAME/PART/...?KEY=VALUE.

import { resolveView } from "./routes.js";
import { signal } from "./view.js";

function parseHash() {
  const [path, search] = location.hash.replace(/^#\/?/, "").split("?");
  const [name, ...rest] = path.split("/");
  let parts = [];
  try {
    parts = rest.map(decodeURIComponent);
  } catch {
    /* a malformed URL shows the list */
  }
  const query = Object.fromEntries(new URLSearchParams(search));
  return { name: resolveView(name, query), parts, query };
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

/** Returns the URL of a page in the route table. */
export function pageHref({ name, url }) {
  const { workspace } = route.value.query;
  if (!url) return href(name);
  return workspace ? `${url}?${new URLSearchParams({ workspace })}` : url;
}

/** Updates the current view's query without adding a history entry. */
export function updateQuery(changes) {
  const { name, parts, query } = route.value;
  history.replaceState(history.state, "", href(name, parts, { ...query, ...changes }));
  route.value = parseHash();
}

/**
 * Like updateQuery, but Back returns to the current query.
 * @param {Record<string, string | number>} changes
 */
export function pushQuery(changes) {
  const { name, parts, query } = route.value;
  location.hash = href(name, parts, { ...query, ...changes });
}
