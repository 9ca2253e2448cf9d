// Entry point of the web UI. The URL fragment selects the view.

import { restoreChanges } from "./bulk/change.js";
import { loginRequired } from "./connection.js";
import "./double-click.js";
import { Home } from "./home/home.js";
import { Layout } from "./layout.js";
import { Login, returnToDesk } from "./login.js";
import { Alerts } from "./pages/alerts.js";
import { Calendars } from "./pages/calendars.js";
import { Compare } from "./pages/compare.js";
import { Costs } from "./pages/costs.js";
import { Days } from "./pages/days.js";
import { Deployments } from "./pages/deployments.js";
import { Environment } from "./pages/environment.js";
import { Events } from "./pages/events.js";
import { Failures } from "./pages/failures.js";
import { Limits } from "./pages/limits.js";
import { LogPage } from "./pages/log.js";
import { Nodes } from "./pages/nodes.js";
import { Questions } from "./pages/questions.js";
import { Run } from "./pages/run.js";
import { Runs } from "./pages/runs.js";
import { Schedules } from "./pages/schedules.js";
import { Secrets } from "./pages/secrets.js";
import { Source } from "./pages/source.js";
import { State } from "./pages/state.js";
import { Storage } from "./pages/storage.js";
import { Tokens } from "./pages/tokens.js";
import { Triggers } from "./pages/triggers.js";
import { Webhooks } from "./pages/webhooks.js";
import { Workflows } from "./pages/workflows.js";
import { route } from "./router.js";
import { rememberScrollPositions } from "./scroll-memory.js";
import { Component, html, render } from "./view.js";

/** The component of each view in routes.js. Its props are workspace (an ID), parts and query. */
const views = {
  home: Home,
  runs: Runs,
  failures: Failures,
  events: Events,
  run: Run,
  compare: Compare,
  source: Source,
  log: LogPage,
  workflows: Workflows,
  days: Days,
  state: State,
  schedules: Schedules,
  triggers: Triggers,
  webhooks: Webhooks,
  calendars: Calendars,
  questions: Questions,
  nodes: Nodes,
  costs: Costs,
  deployments: Deployments,
  environment: Environment,
  secrets: Secrets,
  tokens: Tokens,
  alerts: Alerts,
  limits: Limits,
  storage: Storage,
};

/** Prevents an error in a view's effects from breaking the sidebar. view.js catches those of rendering. */
class ErrorBoundary extends Component {
  componentDidCatch(error) {
    console.error(error);
    this.setState({ error });
  }

  render({ children }, { error }) {
    return error
      ? html`
        <p class="problem">
          This view failed to render: ${String(error.message)}. <a href="#/runs">Go to runs</a>
        </p>
      `
      : children;
  }
}

function App() {
  if (loginRequired.value) return html`<${Login} done=${() => location.reload()} />`;
  const { name, parts, query } = route.value;
  return html`
    <${Layout}>
      ${(workspace) => html`
        <${ErrorBoundary} key=${`${name}/${parts.join("/")}`}>
          <${views[name]} workspace=${workspace} parts=${parts} query=${query} />
        <//>
      `}
    <//>
  `;
}

restoreChanges();
rememberScrollPositions();
const root = /** @type {HTMLElement} */ (document.getElementById("app"));
root.replaceChildren();
if (!returnToDesk()) render(html`<${App} />`, root);
