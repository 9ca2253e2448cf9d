package docs

import (
	"net/http"
	"strings"
)

// movedPages maps each former page to the section that has replaced it.
//
// A browser does not send the fragment of a URL, and keeps it only if the redirect has none. So if
// a released message links to a heading, its page maps to a whole page that still has that heading.
var movedPages = map[string]string{
	"ai-agents":              "recipes#durable-ai-agents-pydantic-ai-langgraph-and-openai-agents",
	"airflow":                "migrating#coming-from-airflow",
	"api-calls":              "processes#many-slow-api-calls",
	"calendars":              "schedules#calendars-business-days-and-holidays",
	"cancellation":           "retries#cancellation-and-clean-up",
	"celery-production":      "celery#monitoring-and-health-checks",
	"classes":                "values#changing-a-class",
	"compatibility":          "migrating#coming-from-coflux",
	"containers":             "machines#docker-and-podman-containers",
	"costs":                  "monitoring#resource-usage",
	"cron":                   "migrating#coming-from-cron",
	"dbt":                    "recipes#run-dbt",
	"events":                 "questions#events-and-signals",
	"faq":                    "comparison#where-is-the-data-stored-without-a-database-or-broker",
	"files":                  "python#file-arguments-and-results",
	"guarantees":             "once#guarantees-at-least-once-or-exactly-once",
	"https":                  "security", // keeps #without-encryption
	"layouts":                "dependencies#source-directories",
	"logs":                   "runs#logs",
	"long-workflows":         "durable#durable-timers-and-long-waits",
	"mail-and-databases":     "triggers#new-email-imap",
	"metrics":                "monitoring#metrics-for-prometheus",
	"others":                 "migrating#coming-from-dagster-or-luigi",
	"placement":              "limits#run-a-task-on-a-specific-machine",
	"pools":                  "workers#autoscaling-with-pools",
	"prefect":                "migrating#coming-from-prefect",
	"programs":               "recipes#run-a-subprocess-or-shell-command",
	"projects":               "deploy#call-a-task-of-another-project",
	"recovering":             "operating#backup-and-restore",
	"repairing":              "failures#debug-and-fix-the-code",
	"resources":              "limits#gpus-memory-and-licenses",
	"retention":              "operating#retention-and-disk-space",
	"scripts":                "runs#scripting-the-cli",
	"secrets":                "settings",
	"sentry":                 "monitoring#report-errors-to-sentry",
	"source":                 "deploy#git-commit-of-a-version",
	"spreadsheets":           "recipes#read-excel-and-csv-spreadsheets",
	"state":                  "caching#state-between-runs",
	"streams":                "map#streams",
	"tokens":                 "security#tokens-and-logins",
	"tracing":                "monitoring#tracing-with-opentelemetry",
	"upgrading-early-builds": "upgrading#steps-for-each-version",
	"web-ui":                 "runs#web-ui",
}

// addRedirects redirects the HTML and Markdown URLs of the former pages.
func addRedirects(mux *http.ServeMux) {
	for name, target := range movedPages {
		page, _, _ := strings.Cut(target, "#")
		mux.HandleFunc("GET /docs/"+name, redirectTo("./"+target))
		mux.HandleFunc("GET /docs/"+name+".md", redirectTo("./"+page+".md"))
	}
}

// redirectTo redirects to a relative URL. http.Redirect would make it absolute, which breaks under
// a proxy's path prefix. The redirect is temporary, because an older node still serves the page.
func redirectTo(location string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Location", location)
		w.WriteHeader(http.StatusFound)
	}
}
