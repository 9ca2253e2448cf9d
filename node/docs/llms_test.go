package docs

import (
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
)

var (
	markdownLinks = regexp.MustCompile(`\]\(([^):]+)\)`)
	codeSpans     = regexp.MustCompile("(?s)```.*?```|`[^`]*`")
)

// Every relative link in the Markdown files leads to a page and a heading that the node serves.
func TestMarkdownLinks(t *testing.T) {
	t.Parallel()
	handler := Handler()
	for _, path := range []string{"/llms.txt", "/llms-full.txt", "/docs/index.md", "/docs/caching.md", "/docs/http.md"} {
		w := get(handler, path)
		links := markdownLinks.FindAllStringSubmatch(codeSpans.ReplaceAllString(w.Body.String(), ""), -1)
		if w.Code != http.StatusOK || w.Header().Get("Content-Type") != plainTextType || len(links) == 0 {
			t.Errorf("%s: status %d, %s, %d links", path, w.Code, w.Header().Get("Content-Type"), len(links))
		}
		for _, link := range links {
			target, err := (&url.URL{Path: path}).Parse(link[1])
			if err != nil || strings.HasPrefix(link[1], "/") || get(handler, target.Path).Code != http.StatusOK {
				t.Errorf("%s has the broken link %s", path, link[1])
			} else if target.Fragment != "" && !hasHeading(handler, strings.TrimSuffix(target.Path, ".md"), target.Fragment) {
				t.Errorf("%s links to %s, but that heading does not exist", path, link[1])
			}
		}
	}
}

func TestLLMSFiles(t *testing.T) {
	t.Parallel()
	handler := Handler()
	for path, wants := range map[string][]string{
		"/llms.txt": {
			"# coflux-node\n\n> ", "is not Coflux", "(llms-full.txt)",
			"\n- [Caching and state](docs/caching.md): skip a step whose arguments have not changed, and reuse its result.\n", "(docs/http.md)",
		},
		"/llms-full.txt": {
			"is not Coflux", "\n# Tutorial\n", "\n# Performance\n", "\n# Python reference\n",
			"(" + repositoryURL + "examples/incremental-etl/", `State[datetime | None]("since")`,
		},
	} {
		body := get(handler, path).Body.String()
		for _, want := range wants {
			if !strings.Contains(body, want) {
				t.Errorf("%s lacks %q", path, want)
			}
		}
		if strings.Contains(body, "```python ") {
			t.Errorf("%s contains a test annotation", path)
		}
	}
}
