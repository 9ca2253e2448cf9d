// The route table. The sidebar, the tabs and the search dialog are all built from it.

/**
 * The sections of the sidebar, each with its pages. A section with several pages shows them as
 * tabs. A page's URL is #/NAME, unless it is outside this application and has a url. Search matches
 * titles and keywords. details names the section's views that show a single object. hint explains
 * a title that is not a common term.
 */
export const sections = [
  {
    title: "Home",
    pages: [{ name: "home", title: "Home", keywords: "overview dashboard status health doctor" }],
  },
  {
    title: "Runs",
    pages: [
      { name: "runs", title: "Runs", keywords: "history jobs executions logs" },
      { name: "failures", title: "Failures", keywords: "errors retrying dismiss dead letter" },
      { name: "events", title: "Events", keywords: "signals messages waiting unconsumed" },
    ],
    details: ["run", "compare", "source", "log"],
  },
  {
    title: "Workflows",
    pages: [
      { name: "workflows", title: "Workflows", keywords: "start submit" },
      { name: "days", title: "Last 30 days", keywords: "history grid month" },
      { name: "state", title: "State", keywords: "variables locks cursors" },
      {
        name: "desk",
        title: "Desk",
        keywords: "self-service forms upload",
        url: "do/",
        hint: "self-service forms",
      },
    ],
  },
  {
    title: "Automation",
    pages: [
      { name: "schedules", title: "Schedules", keywords: "cron recurring backfill upcoming" },
      { name: "triggers", title: "Triggers", keywords: "sensors files rows mail polls" },
      { name: "webhooks", title: "Webhooks", keywords: "http requests deliveries" },
      { name: "calendars", title: "Calendars", keywords: "holidays working days" },
    ],
  },
  {
    title: "Questions",
    hint: "Approvals and other input that runs are waiting for",
    pages: [{ name: "questions", title: "Questions", keywords: "approvals inputs prompts" }],
  },
  {
    title: "Deployments",
    pages: [{ name: "deployments", title: "Deployments", keywords: "code versions rollback" }],
  },
  {
    title: "Nodes",
    pages: [{ name: "nodes", title: "Nodes", keywords: "machines workers cluster mesh drain" }],
  },
  {
    title: "Costs",
    hint: "CPU time and memory that runs have used",
    pages: [{ name: "costs", title: "Costs", keywords: "resource usage cpu memory" }],
  },
  {
    title: "Settings",
    pages: [
      { name: "environment", title: "Environment", keywords: "env variables configuration" },
      { name: "secrets", title: "Secrets", keywords: "passwords credentials" },
      { name: "tokens", title: "Tokens", keywords: "access api keys roles users" },
      { name: "alerts", title: "Alerts", keywords: "notifications email slack" },
      { name: "limits", title: "Limits", keywords: "concurrency rate" },
      { name: "storage", title: "Storage", keywords: "disk space retention expired delete" },
    ],
  },
];

/** Returns the section of a view, or undefined if there is no such view. */
export function sectionOf(name) {
  return sections.find(
    ({ pages, details }) => pages.some((p) => p.name === name && !p.url) || details?.includes(name),
  );
}

/** Returns the name of the view for a URL, including URLs from earlier versions. */
export function resolveView(name, query) {
  if (sectionOf(name)) return name;
  if (name === "settings") return "alerts";
  return query.q === undefined ? "home" : "runs";
}
