package docs

import (
	"cmp"
	"net/http"
	"net/url"
	"strings"
	"testing"
)

// releasedURLs are the targets of bookmarks, and of links in the messages of older nodes.
const releasedURLs = `
	ai-agents airflow alerts api-calls caching calendars cancellation celery-production celery
	classes cli client comparison compatibility configuration containers costs cron dbt
	dependencies deploy desk django durable events failures faq files guarantees http https
	install layouts limits logs long-workflows machines mail-and-databases map metrics notebooks
	once operating others placement pools prefect processes programs projects python questions
	quotas recovering reference-python repairing resources retention retries runs schedules
	scripts secrets security sentry settings source speed spreadsheets state streams testing
	tokens tracing triggers tutorial upgrading-early-builds upgrading values web-ui webhooks
	workers https#without-encryption schedules#multiple-schedules-with-arguments`

// Every released URL leads to a page and a heading, also under a proxy's path prefix. If you rename
// a page, add it to movedPages.
func TestReleasedURLs(t *testing.T) {
	t.Parallel()
	handler := http.StripPrefix("/prefix", Handler())
	for released := range strings.FieldsSeq(releasedURLs) {
		name, fragment, _ := strings.Cut(released, "#")
		page := follow(t, handler, &url.URL{Path: "/prefix/docs/" + name, Fragment: fragment})
		if fragment != "" && page.Fragment != fragment || page.Fragment != "" && !hasHeading(handler, page.Path, page.Fragment) {
			t.Errorf("%s leads to %s, which is a wrong or missing heading", released, page)
		}
		if source := follow(t, handler, &url.URL{Path: "/prefix/docs/" + name + ".md"}); source.Path != page.Path+".md" {
			t.Errorf("%s.md leads to %s, want %s.md", name, source, page.Path)
		}
	}
}

// follow returns the URL that a browser shows after at most one redirect. The page must exist.
func follow(t *testing.T, handler http.Handler, from *url.URL) *url.URL {
	t.Helper()
	to, err := from.Parse(get(handler, from.Path).Header().Get("Location"))
	if err != nil {
		t.Fatal(err)
	}
	to.Fragment = cmp.Or(to.Fragment, from.Fragment)
	if code := get(handler, to.Path).Code; code != http.StatusOK {
		t.Errorf("%s leads to %s: status %d", from, to, code)
	}
	return to
}
