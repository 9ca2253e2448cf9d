// The desk's URLs and requests. A view is at /do/NAME?run=ID. A shared link arrives as
// /do/NAME#TOKEN and becomes /do/NAME?link=ID, which works only with this browser's cookie.

import { get, post } from "../api.js";
import { html, signal, useEffect, useState } from "../view.js";

const here = () => ({
  name: decodeURIComponent(location.pathname.split("/").pop()),
  query: new URLSearchParams(location.search),
});

export const place = signal(here());

const token = location.hash.startsWith("#cflx_") ? location.hash.slice(1) : "";
let link = place.value.query.get("link");

addEventListener("popstate", () => {
  if (here().query.get("link") === link) place.value = here();
  else location.reload(); // this history entry belongs to another link, or to a login
});

/** Whether the person has come by a link, and not by a login. */
export const byLink = Boolean(token || link);

/**
 * Exchanges the token in the URL for a cookie, and removes it so that a forwarded URL does not give
 * the link away. If the request fails, the URL stays, so that a reload can try again.
 */
export async function openLink() {
  if (!token) return;
  ({ link } = await post("/api/open_link", { token }));
  history.replaceState(null, "", address(place.value.name, Object.fromEntries(place.value.query)));
}

function withQuery(path, query) {
  const text = String(new URLSearchParams(Object.entries(query).filter(([, value]) => value)));
  return text ? `${path}?${text}` : path;
}

/** The path of a request. */
export const asked = (path, query = {}) => withQuery(path, { ...query, link });

/** The address of a view. */
export const address = (name, query = {}) =>
  withQuery(`./${encodeURIComponent(name)}`, { ...query, link });

export function go(to) {
  history.pushState(null, "", to);
  place.value = here();
  scrollTo(0, 0);
}

/** A link to another view. The page stays, so that a form keeps what was filled in. */
export function To({ to, children, ...rest }) {
  const click = (event) => {
    if (event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    go(to);
  };
  return html`<a href=${to} onClick=${click} ...${rest}>${children}</a>`;
}

/** A document that is read again after pause(document) milliseconds, unless that is 0: { value, error }. A new version has it read at once. */
export function useAsked(path, pause, version) {
  const [found, setFound] = useState({});
  useEffect(() => {
    let timer = null;
    let ended = false;
    const look = async () => {
      const next = await get(path).then(
        (value) => ({ value }),
        (error) => ({ error }),
      );
      if (ended) return;
      const passing = next.error && !(next.error.status >= 400 && next.error.status < 500);
      setFound((old) => (passing ? { ...next, value: old.value } : next));
      const wait = passing ? 3000 : next.value && pause(next.value);
      if (wait) timer = setTimeout(look, document.hidden ? Math.max(wait, 10_000) : wait);
    };
    look();
    return () => {
      ended = true;
      clearTimeout(timer);
    };
  }, [path, version]);
  return found;
}
