// The login form, shown when the mesh requires a token.

import { errorMessage, get, nodeURL, post, rootPath } from "./api.js";
import { loginRefusal } from "./connection.js";
import { userName } from "./format.js";
import { html, useEffect, useRef, useState } from "./view.js";

const RETURN_URL_KEY = "coflux-return";

const logoutChannel = new BroadcastChannel("coflux-logout");
logoutChannel.onmessage = () => location.reload();

/** Logs out and reloads all tabs, so that the browser's next user cannot see their data. */
export async function logOut() {
  await post("/api/logout", {});
  logoutChannel.postMessage("");
  location.reload();
}

/**
 * Redirects to the desk if the login started there, and returns whether it did. Identity providers
 * always redirect to the root of the web UI.
 */
export function returnToDesk() {
  const url = sessionStorage.getItem(RETURN_URL_KEY);
  sessionStorage.removeItem(RETURN_URL_KEY);
  if (url) location.replace(url);
  return Boolean(url);
}

/**
 * Says why a session has ended, or returns "" if there was none.
 * @param {string} refusal
 * @param {boolean} isDesk
 */
function endedSessionText(refusal, isDesk) {
  const [cause] = refusal.match(/was revoked|has expired/) ?? [];
  if (!cause) return "";
  return `You were logged out, because ${isDesk ? `your key ${cause}` : refusal}.`;
}

/** The login form. done is called once the node accepts a token. The desk uses simpler wording. */
export function Login({ done, desk }) {
  const token = useRef(null);
  const [problem, setProblem] = useState(() => endedSessionText(loginRefusal.peek(), desk));
  const [providers, setProviders] = useState([]);
  useEffect(() => {
    document.title = "Log in · coflux-node";
    token.current.focus();
    get("/api/logins").then(setProviders, () => {}); // token login still works
  }, []);
  const onSubmit = async (event) => {
    event.preventDefault();
    setProblem("");
    try {
      await post("/api/login", { token: token.current.value.trim() });
      done();
    } catch (error) {
      setProblem(
        desk && error.status === 401
          ? "This key does not work. It may have expired, or only part of it was copied."
          : errorMessage(error),
      );
    }
  };
  const logInWith = (provider) => {
    if (desk) sessionStorage.setItem(RETURN_URL_KEY, location.href);
    location.assign(
      nodeURL(`/login/start?${new URLSearchParams({ issuer: provider.id, at: rootPath() })}`),
    );
  };
  return html`
    <main class="login">
      <form class="card" onSubmit=${onSubmit}>
        <h1>Log in to coflux-node</h1>
        <label for="token">${desk ? "Your key" : "Token"}</label>
        <input id="token" ref=${token} type="password" autocomplete="current-password" required />
        <p class="problem" role="alert">${problem}</p>
        <button class="primary">Log in</button>
        ${providers.map(
          (p) => html`
            <button key=${p.id} type="button" onClick=${() => logInWith(p)}>
              Log in with ${p.name}
            </button>
          `,
        )}
        ${
          desk
            ? html`
              <p class="muted">
                Keys start with cflx_. If you were sent a link instead, open that link again.
                Otherwise, ask the person who shared this page.
              </p>
            `
            : html`
              <p class="muted">
                A mesh administrator can create a token with <code>coflux tokens create</code>. To
                get the first token, run <code>coflux-node admin-token</code> on a node.
              </p>
              <p><a href="do/">Only here to fill in a form? Go to the desk</a></p>
            `
        }
      </form>
    </main>
  `;
}

/** The logout button. Hidden for anonymous users. */
export function LogoutButton({ who }) {
  if (!who || who === "anonymous") return null;
  return html`<button class="link" title=${userName(who)} onClick=${logOut}>Log out</button>`;
}
