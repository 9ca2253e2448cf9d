// The form that asks for a token where the mesh needs one.

import { at, get, post, rootPath, sentence } from "./api.js";
import { html, useEffect, useRef, useState } from "./view.js";

const RETURN = "coflux-return";

const leaving = new BroadcastChannel("coflux-logout");
leaving.onmessage = () => location.reload();

/** Logs out, and clears all tabs: the next person at this browser must find nothing in them. */
export async function logOut() {
  await post("/api/logout", {});
  leaving.postMessage("");
  location.reload();
}

/** A provider sends the browser back to the root of the page. This leads on to the desk if the login began there, and tells whether it does. */
export function returnToDesk() {
  const to = sessionStorage.getItem(RETURN);
  sessionStorage.removeItem(RETURN);
  if (to) location.replace(to);
  return Boolean(to);
}

/** The form; done is called when the node has taken a token. At the desk, it has plainer words. */
export function Login({ done, desk }) {
  const token = useRef(null);
  const [problem, setProblem] = useState("");
  const [providers, setProviders] = useState([]);
  useEffect(() => {
    document.title = "Log in · Coflux";
    token.current.focus();
    get("/api/logins").then(setProviders, () => {}); // a token is always possible
  }, []);
  const send = async (event) => {
    event.preventDefault();
    setProblem("");
    try {
      await post("/api/login", { token: token.current.value.trim() });
      done();
    } catch (error) {
      setProblem(
        desk && error.status === 401
          ? "This key does not work. It may have expired, or it was not copied as a whole."
          : sentence(error),
      );
    }
  };
  const ask = (provider) => {
    if (desk) sessionStorage.setItem(RETURN, location.href);
    location.assign(
      at(`/login/start?${new URLSearchParams({ issuer: provider.id, at: rootPath() })}`),
    );
  };
  return html`
    <main class="login">
      <form class="card" onSubmit=${send}>
        <h1>Log in to Coflux</h1>
        <label for="token">${desk ? "Your key" : "Token"}</label>
        <input id="token" ref=${token} type="password" autocomplete="current-password" required />
        <p class="problem" role="alert">${problem}</p>
        <button class="primary">Log in</button>
        ${providers.map(
          (p) => html`
            <button key=${p.id} type="button" onClick=${() => ask(p)}>Log in with ${p.name}</button>
          `,
        )}
        ${
          desk
            ? html`
              <p class="quiet">
                It begins with cflx_. If you were sent a link instead, open that link again.
                Otherwise, ask the person who gave you the address.
              </p>
            `
            : html`
              <p class="quiet">
                An administrator of the mesh makes one: <code>coflux tokens create</code>. The
                first one comes from <code>coflux-node admin-token</code> on a node.
              </p>
              <p><a href="do/">Only here to fill in a form? Go to the desk</a></p>
            `
        }
      </form>
    </main>
  `;
}

/** The way out; nothing for people who needed no token. */
export function Leave({ who }) {
  if (!who || who === "anonymous") return null;
  return html`<button class="link" title=${who} onClick=${logOut}>Log out</button>`;
}
