// The form that asks for a token where the mesh needs one.

import { get, post, sentence } from "./api.js";
import { html, useEffect, useRef, useState } from "./view.js";

/** The form; done is called when the node has taken a token. */
export function Login({ done }) {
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
      setProblem(sentence(error));
    }
  };
  return html`<main class="login"><form class="card" onSubmit=${send}>
    <h1>Log in to Coflux</h1>
    <label for="token">Token</label>
    <input id="token" ref=${token} type="password" autocomplete="current-password" required />
    <p class="problem" role="alert">${problem}</p>
    <button class="primary">Log in</button>
    ${providers.map((p) => html`<button key=${p.id} type="button" onClick=${() => location.assign(`login/start?${new URLSearchParams({ issuer: p.id, at: location.pathname.replace(/[^/]*$/, "") })}`)}>Log in with ${p.name}</button>`)}
    <p class="quiet">An administrator of the mesh makes one: <code>coflux tokens create</code>. The first one comes from <code>coflux-node admin-token</code> on a node.</p>
  </form></main>`;
}

/** The way out; nothing for people who needed no token. */
export function Leave({ who }) {
  if (!who || who === "anonymous") return null;
  return html`<button class="link" title=${who} onClick=${async () => { await post("/api/logout", {}); location.reload(); }}>Log out</button>`;
}
