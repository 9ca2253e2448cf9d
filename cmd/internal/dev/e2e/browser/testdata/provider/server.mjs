// An OpenID provider for the browser tests: oidc-provider with one client and a login form.
// Each user NAME has the password "verysecure" and the address NAME@example.com.

import { createServer } from "node:http";
import { text } from "node:stream/consumers";

import Provider, { interactionPolicy } from "oidc-provider";

const { PORT, REDIRECT_URI } = process.env;
const FORM = `<form method="post">Username: <input id="username" name="username"><input id="password" name="password" type="password"><button>Log in</button></form>`;

// The tests log in as several users in one browser, so each request shows the form.
const policy = interactionPolicy.base();
policy.get("login").checks.add(new interactionPolicy.Check("always", "log in each time", (ctx) => !ctx.oidc.result?.login));

const provider = new Provider(`http://localhost:${PORT}/`, {
  clients: [{ client_id: "web", client_secret: "secret", redirect_uris: [REDIRECT_URI] }],
  claims: { email: ["email", "email_verified"], profile: ["name"] },
  conformIdTokenClaims: false,
  features: { devInteractions: { enabled: false } },
  interactions: { policy },
  findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, email: `${sub}@example.com`, email_verified: true }) }),
});
const handle = provider.callback();

createServer(async (request, response) => {
  if (!request.url.startsWith("/interaction/")) return handle(request, response);
  const form = new URLSearchParams(await text(request));
  if (form.get("password") !== "verysecure") return response.setHeader("Content-Type", "text/html").end(FORM);
  const { params } = await provider.interactionDetails(request, response);
  const grant = new provider.Grant({ accountId: form.get("username"), clientId: params.client_id });
  grant.addOIDCScope(params.scope);
  await provider.interactionFinished(request, response, { login: { accountId: grant.accountId }, consent: { grantId: await grant.save() } });
}).listen(PORT, "127.0.0.1");
