// The desk's URLs and requests. A view is at /do/NAME?run=ID. A shared link arrives as
// /do/NAME#TOKEN and becomes /do/NAME?link=ID, which works only with this browser's cookie.

import { get, post } from "../api.js";
import { html, signal, useEffect, useState } from "../view.js";

const parseLocation = () => ({
  name: decodeURIComponent(location.pathname.split("/").pop() ?? ""),
  query: new URLSearchParams(location.search),
});

export const route = signal(parseLocation());

const token = location.hash.startsWith("#cflx_") ? location.hash.slice(1) : "";
let link = route.value.query.get("link");

addEventListener("popstate", () => {
  if (parseLocation().query.get("link") === link) route.value = parseLocation();
  else location.reload(); // this history entry belongs to another link, or to a login
});

/** Whether the user arrived through a shared link instead of logging in. */
export const viaLink = Boolean(token || link);

/**
 * Exchanges the token in the URL for a cookie, and removes it so that forwarding the URL does not
 * leak the token. If the request fails, the URL is left unchanged, so that a reload can retry.
 */
export async function openLink() {
  if (!token) return;
  ({ link } = await post("/api/open_link", { token }));
  history.replaceState(null, "", viewURL(route.value.name, Object.fromEntries(route.value.query)));
}

function withQuery(path, query) {
  const text = String(new URLSearchParams(Object.entries(query).filter(([, value]) => value)));
  return text ? `${path}${path.includes("?") ? "&" : "?"}${text}` : path;
}

/** Returns the path of an API request. */
export const apiPath = (path, query = {}) => withQuery(path, { ...query, link });

/** Returns the URL of a view. */
export const viewURL = (name, query = {}) =>
  withQuery(`./${encodeURIComponent(name)}`, { ...query, link });

export function navigate(to) {
  history.pushState(null, "", to);
  route.value = parseLocation();
  scrollTo(0, 0);
}

/** A link to another view. It does not reload the page, so forms keep their input. */
export function Link({ to, children, ...rest }) {
  const onClick = (event) => {
    if (event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    navigate(to);
  };
  return html`<a href=${to} onClick=${onClick} ...${rest}>${children}</a>`;
}

/**
 * Polls a path and returns { value, error }. interval(value) returns the delay in milliseconds, or
 * 0 to stop. Changing version triggers an immediate fetch.
 * @template {string} Path
 * @param {Path} path
 * @param {unknown} [version]
 * @returns {{ value?: Reply<Path>, error?: any }}
 */
export function usePolling(path, interval, version = null) {
  const [state, setState] = useState({});
  useEffect(() => {
    let timer = null;
    let cancelled = false;
    const poll = async () => {
      /** @type {{ value?: any, error?: any }} */
      const next = await get(path).then(
        (value) => ({ value }),
        (error) => ({ error }),
      );
      if (cancelled) return;
      const transient = next.error && !(next.error.status >= 400 && next.error.status < 500);
      setState((old) => (transient ? { ...next, value: old.value } : next));
      const delay = transient ? 3000 : next.value && interval(next.value);
      if (delay) timer = setTimeout(poll, document.hidden ? Math.max(delay, 10_000) : delay);
    };
    poll();
    return () => {
      cancelled = true;
      clearTimeout(timer);
    };
  }, [path, version]);
  return state;
}
