package docs

import (
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var resultLinks = regexp.MustCompile(`<li><a href="([^"]*)">.*</a>\n<p>`)

// The expected page is among the first three results, and every result links to an existing
// heading.
func TestSearchResults(t *testing.T) {
	t.Parallel()
	handler := Handler()
	for query, want := range map[string]string{
		"retry":                      "./retries",
		"Password":                   "./secrets",
		"--data-dir":                 "./configuration#data-dir",
		"runs rerun":                 "./cli#coflux-runs-rerun",
		"ExecutionAbandoned":         "./reference-python#executionabandoned",
		"how do I restore a backup?": "./recovering#backup-and-restore",
		"shedule":                    "./schedules",
		"ngin":                       "./https",
		"docker xylophone":           "./programs#docker-containers",
	} {
		var found []string
		for _, link := range resultLinks.FindAllStringSubmatch(get(handler, "/docs/search?q="+url.QueryEscape(query)).Body.String(), -1) {
			found = append(found, link[1])
			name, fragment, _ := strings.Cut(strings.TrimPrefix(link[1], "./"), "#")
			if linked := get(handler, "/docs/"+name); linked.Code != http.StatusOK || fragment != "" && !strings.Contains(linked.Body.String(), ` id="`+fragment+`"`) {
				t.Errorf("%q links to %s, which does not exist", query, link[1])
			}
		}
		if first := found[:min(3, len(found))]; !slices.Contains(first, want) {
			t.Errorf("search for %q returned %v, want %s", query, first, want)
		}
	}
}

// Each topic is found by the term that other systems use for it.
func TestSearchFindsStandardTerms(t *testing.T) {
	t.Parallel()
	handler := Handler()
	for query, want := range map[string]string{
		"cluster":           "./machines",
		"failover":          "./machines",
		"high availability": "./machines",
		"rate limit":        "./limits",
		"authentication":    "./tokens",
		"backpressure":      "./streams",
		"sensor":            "./triggers",
		"file watcher":      "./triggers",
		"polling":           "./triggers",
		"parallel map":      "./map",
		"out of memory":     "./costs",
	} {
		var pages []string
		for _, link := range resultLinks.FindAllStringSubmatch(get(handler, "/docs/search?q="+url.QueryEscape(query)).Body.String(), 3) {
			page, _, _ := strings.Cut(link[1], "#")
			pages = append(pages, page)
		}
		if !slices.Contains(pages, want) {
			t.Errorf("the first results for %q are %v, want %s among them", query, pages, want)
		}
	}
}

// The page shows the query, with any HTML escaped.
func TestSearchPage(t *testing.T) {
	t.Parallel()
	handler := Handler()
	for query, want := range map[string]string{
		"":                                "Type a few words",
		"docker":                          "Subprocesses and containers › Docker containers</a>",
		"dockers":                         "<mark>docker</mark>",
		"shedule":                         "contain “schedule”. Showing the top 30.",
		"docker xylophone":                "only some of the words in “docker xylophone”",
		"xylophone":                       "Nothing was found for “xylophone”",
		"?!":                              "Nothing was found for “?!”",
		`"><script>alert(1)</script>`:     `value="&#34;&gt;&lt;script&gt;`,
		"\xff" + strings.Repeat("ä", 999): "“" + strings.Repeat("ä", 99) + "”",
	} {
		w := get(handler, "/docs/search?q="+url.QueryEscape(query))
		if body := w.Body.String(); w.Code != http.StatusOK || !strings.Contains(body, want) || strings.Contains(body, "<script") {
			t.Errorf("%.40q: status %d; %.80q is missing or the page contains a script:\n%.2000s", query, w.Code, want, body)
		}
	}
}

func TestExcerpt(t *testing.T) {
	t.Parallel()
	filler := strings.Repeat("x ", 50)
	idx := newSearchIndex([]section{{Page: "P", text: "A lease. " + filler + "Leases (and Über-nodes) end. " + filler + "z."}, {Page: "Q", text: "One short lease."}, {Page: "Lease"}})
	for query, want := range map[string]string{
		"lease node": "… " + filler[:24] + "[Leases] (and Über-[nodes]) end. " + filler[:38] + "…",
		"short":      "One [short] lease.",
		"q":          "One short lease.",
		"lease":      "",
	} {
		var got strings.Builder
		for _, p := range idx.search(query).Results[0].Excerpt {
			if p.Marked {
				p.Text = "[" + p.Text + "]"
			}
			got.WriteString(p.Text)
		}
		if got.String() != want {
			t.Errorf("%q:\n got %q\nwant %q", query, got.String(), want)
		}
	}
}
