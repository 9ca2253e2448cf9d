package docs

import (
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

var resultLinks = regexp.MustCompile(`<li><a href="([^"]*)">.*</a>\n<p>`)

// The expected page is among the first three results, and every result links to an existing
// heading.
func TestSearchResults(t *testing.T) {
	t.Parallel()
	handler := Handler()
	for query, want := range map[string]string{
		"retry":                      "./retries",
		"Password":                   "./settings",
		"--data-dir":                 "./configuration#data-dir",
		"runs rerun":                 "./cli#coflux-runs-rerun",
		"ExecutionAbandoned":         "./reference-python#executionabandoned",
		"how do I restore a backup?": "./operating#backup-and-restore",
		"shedule":                    "./schedules",
		"ngin":                       "./security#behind-a-reverse-proxy",
		"docker xylophone":           "./recipes",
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

// Each query in testdata/queries.txt has a page that answers it among the first three results.
// If an edit pushes the page down, add a term to synonyms.txt.
func TestSearchQueries(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	handler := Handler()
	queries, err := os.ReadFile("testdata/queries.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(queries)) {
		if strings.HasPrefix(line, "#") || line == "\n" {
			continue
		}
		query, answers, _ := strings.Cut(line, " | ")
		want := strings.Fields(answers)
		var pages []string
		for _, link := range resultLinks.FindAllStringSubmatch(get(handler, "/docs/search?q="+url.QueryEscape(query)).Body.String(), 3) {
			page, _, _ := strings.Cut(strings.TrimPrefix(link[1], "./"), "#")
			pages = append(pages, page)
		}
		if !slices.ContainsFunc(pages, func(page string) bool { return slices.Contains(want, page) }) {
			t.Errorf("the first results for %q are %v, want one of %v", query, pages, want)
		}
	}
}

// Every entry of synonyms.txt belongs to a section, so renaming a heading cannot drop its terms.
func TestSynonyms(t *testing.T) {
	t.Parallel()
	handler := Handler()
	for target := range parseSynonyms(string(read("synonyms.txt"))) {
		name, id, _ := strings.Cut(strings.TrimPrefix(target, "./"), "#")
		if get(handler, "/docs/"+name).Code != http.StatusOK || id != "" && !hasHeading(handler, "/docs/"+name, id) {
			t.Errorf("%s does not exist", target)
		}
	}
	got := parseSynonyms("# Note: none\n\na#b: one, two\n  words,\n  three\n")
	if want := []string{"one", "two  words", "three"}; len(got) != 1 || !slices.Equal(got["./a#b"], want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The page shows the query, with any HTML escaped.
func TestSearchPage(t *testing.T) {
	t.Parallel()
	handler := Handler()
	for query, want := range map[string]string{
		"":                                "Type a few words",
		"docker":                          "Recipes: programs, dbt, spreadsheets and AI agents › Docker containers</a>",
		"dockers":                         "<mark>docker</mark>",
		"shedule":                         "match “schedule”. Showing the top 30.",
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
