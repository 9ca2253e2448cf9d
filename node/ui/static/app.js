// Entry point of the web UI. The URL fragment selects the view.

import { loginRequired } from "./connection.js";
import { Layout } from "./layout.js";
import { Login, returnToDesk } from "./login.js";
import { Compare } from "./pages/compare.js";
import { Costs } from "./pages/costs.js";
import { Days } from "./pages/days.js";
import { Events } from "./pages/events.js";
import { LogPage } from "./pages/log.js";
import { Nodes } from "./pages/nodes.js";
import { Questions } from "./pages/questions.js";
import { Run } from "./pages/run.js";
import { Runs } from "./pages/runs.js";
import { Schedules } from "./pages/schedules.js";
import { Settings } from "./pages/settings.js";
import { State } from "./pages/state.js";
import { Triggers } from "./pages/triggers.js";
import { Workflows } from "./pages/workflows.js";
import { route } from "./router.js";
import { Component, html, render } from "./view.js";

/**
 * The route table: #/<name>/<parts>. Views with a title and no parent appear in the sidebar. page
 * is a component with the props workspace (an ID), parts and query. Search lists the views that
 * have a title or a description.
 */
const pages = [
  { name: "runs", title: "Runs", page: Runs },
  { name: "workflows", title: "Workflows", page: Workflows },
  { name: "schedules", title: "Schedules", page: Schedules },
  { name: "questions", title: "Questions", page: Questions },
  { name: "nodes", title: "Nodes", page: Nodes },
  { name: "costs", title: "Costs", page: Costs },
  { name: "run", parent: "runs", page: Run },
  { name: "compare", parent: "runs", page: Compare },
  { name: "days", parent: "workflows", description: "The last 30 days", page: Days },
  { name: "state", parent: "workflows", description: "State between runs", page: State },
  {
    name: "triggers",
    parent: "schedules",
    description: "Triggers: new files, rows and requests",
    page: Triggers,
  },
  {
    name: "events",
    parent: "runs",
    description: "Events: waiting runs and unconsumed events",
    page: Events,
  },
  { name: "settings", parent: "nodes", description: "Alerts, secrets and limits", page: Settings },
  { name: "log", parent: "runs", page: LogPage },
];

/** Prevents an error in one view from breaking the sidebar. */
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
  const entry = pages.find((p) => p.name === name) ?? pages[0];
  return html`
    <${Layout} pages=${pages} entry=${entry}>
      ${(workspace) => html`
        <${ErrorBoundary} key=${`${entry.name}/${parts.join("/")}`}>
          <${entry.page} workspace=${workspace} parts=${parts} query=${query} />
        <//>
      `}
    <//>
  `;
}

const root = document.getElementById("app");
root.replaceChildren();
if (!returnToDesk()) render(html`<${App} />`, root);
