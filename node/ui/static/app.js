// The page: which view is shown follows from the address behind the #.

import { locked } from "./connection.js";
import { Frame } from "./layout.js";
import { Login, returnToDesk } from "./login.js";
import { Compare } from "./pages/compare.js";
import { Costs } from "./pages/costs.js";
import { Days } from "./pages/days.js";
import { LogPage } from "./pages/log.js";
import { Nodes } from "./pages/nodes.js";
import { Questions } from "./pages/questions.js";
import { Run } from "./pages/run.js";
import { Runs } from "./pages/runs.js";
import { Schedules } from "./pages/schedules.js";
import { Triggers } from "./pages/triggers.js";
import { Workflows } from "./pages/workflows.js";
import { Settings } from "./pages/settings.js";
import { place } from "./router.js";
import { Component, html, render } from "./view.js";

/**
 * The table of views: #/<name>/<parts>. The ones with a title are in the rail, unless they stand under another one. A page is a component
 * with the properties workspace (its id), parts and query. The search finds those with a title or the field about.
 */
const pages = [
  { name: "runs", title: "Runs", page: Runs },
  { name: "workflows", title: "Workflows", page: Workflows },
  { name: "schedules", title: "Schedules", page: Schedules },
  { name: "questions", title: "Questions", page: Questions },
  { name: "nodes", title: "Nodes", page: Nodes },
  { name: "costs", title: "Costs", page: Costs },
  { name: "run", under: "runs", page: Run },
  { name: "compare", under: "runs", page: Compare },
  { name: "days", under: "workflows", about: "The last 30 days", page: Days },
  {
    name: "triggers",
    under: "schedules",
    about: "Triggers: new files, rows and requests",
    page: Triggers,
  },
  { name: "settings", under: "nodes", about: "Alerts, secrets and limits", page: Settings },
  { name: "log", under: "runs", page: LogPage },
];

/** Keeps a mistake in one page from taking the rail with it. */
class Guard extends Component {
  componentDidCatch(error) {
    console.error(error);
    this.setState({ error });
  }

  render({ children }, { error }) {
    return error
      ? html`
        <p class="problem">
          This view has failed: ${String(error.message)}. <a href="#/runs">Show the runs</a>
        </p>
      `
      : children;
  }
}

function App() {
  if (locked.value) return html`<${Login} done=${() => location.reload()} />`;
  const { name, parts, query } = place.value;
  const entry = pages.find((p) => p.name === name) ?? pages[0];
  return html`
    <${Frame} pages=${pages} entry=${entry}>
      ${(workspace) => html`
        <${Guard} key=${`${entry.name}/${parts.join("/")}`}>
          <${entry.page} workspace=${workspace} parts=${parts} query=${query} />
        <//>
      `}
    <//>
  `;
}

const root = document.getElementById("app");
root.replaceChildren();
if (!returnToDesk()) render(html`<${App} />`, root);
