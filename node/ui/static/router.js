// Where the page is. Each view has an address, #/NAME/PART/...?KEY=VALUE, so that it can be sent to a colleague.

import { signal } from "./view.js";

function read() {
  const [path, query] = location.hash.replace(/^#\/?/, "").split("?");
  const [name, ...rest] = path.split("/");
  let parts = [];
  try {
    parts = rest.map(decodeURIComponent);
  } catch {
    /* a mangled address shows the list */
  }
  return { name, parts, query: Object.fromEntries(new URLSearchParams(query)) };
}

/** The current address: { name, parts, query }. */
export const place = signal(read());
addEventListener("hashchange", () => {
  place.value = read();
});

/** What a view calls itself in the title of the browser's tab, if it has no fixed title. */
export const heading = signal("");

/** The address of a view in the current workspace. Keys of the query without a value are left out. */
export function href(name, parts = [], query = {}) {
  const all = Object.entries({ workspace: place.value.query.workspace, ...query }).filter(
    ([, v]) => v !== undefined && v !== null && v !== "",
  );
  const path = [name, ...parts.map(encodeURIComponent)].join("/");
  return `#/${path}${all.length ? `?${new URLSearchParams(all)}` : ""}`;
}

/** Changes the query of the current view, as a filter does, without a step in the browser's history. */
export function refine(changes) {
  const { name, parts, query } = place.value;
  history.replaceState(null, "", href(name || "runs", parts, { ...query, ...changes }));
  place.value = read();
}
