package docs

import (
	"html"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	htmlLinks     = regexp.MustCompile(`(?:href|src)="([^"]*)"`)
	markdownLinks = regexp.MustCompile(`\]\(([^)]+)\)`)
	codeSpans     = regexp.MustCompile("(?s)````.*?````|```.*?```|`[^`]*`")
	webUILinks    = regexp.MustCompile(`"(docs/[^"]*)"`)
)

// webUIFiles are what the pages use of the web UI.
var webUIFiles = []string{"/", "/icon.svg", "/style.css"}

// crawler follows links, and reports those that lead nowhere.
type crawler struct {
	t       *testing.T
	handler http.Handler
	bodies  map[string]string // by path; "" if it is not served
}

// follow checks a link on the page at from, and then the links of its target.
func (c *crawler) follow(from, link string) {
	target, err := (&url.URL{Path: from}).Parse(link)
	switch {
	case err != nil || strings.HasPrefix(link, "/"):
		c.t.Errorf("%s has the link %s, which is invalid or breaks under a proxy's path prefix", from, link)
	case strings.Contains(link, "/coflux-mesh/"):
		c.t.Errorf("%s links to the repository, which users may be unable to reach: %s", from, link)
	case target.Scheme != "" || slices.Contains(webUIFiles, target.Path):
	case c.visit(target.Path) == "":
		c.t.Errorf("%s links to %s, which nodes do not serve", from, link)
	case target.Fragment != "":
		page := strings.TrimSuffix(strings.TrimSuffix(target.Path, ".md"), "/"+index)
		if !strings.Contains(c.visit(page), ` id="`+target.Fragment+`"`) {
			c.t.Errorf("%s links to %s, but that heading does not exist", from, link)
		}
	}
}

func (c *crawler) visit(path string) string {
	if body, visited := c.bodies[path]; visited {
		return body
	}
	w := get(c.handler, path)
	if w.Code != http.StatusOK {
		c.bodies[path] = ""
		return ""
	}
	body := w.Body.String()
	c.bodies[path] = body
	links := htmlLinks.FindAllStringSubmatch(body, -1)
	if !strings.HasPrefix(w.Header().Get("Content-Type"), "text/html") {
		links = markdownLinks.FindAllStringSubmatch(codeSpans.ReplaceAllString(body, ""), -1)
	}
	for _, link := range links {
		c.follow(path, html.UnescapeString(link[1]))
	}
	return body
}

// The manual is whole without the repository: every link of its HTML and Markdown pages and of the
// web UI leads to something that the node serves, or to another project's site.
func TestEveryServedLink(t *testing.T) {
	t.Parallel()
	c := &crawler{t, Handler(), map[string]string{}}
	for _, start := range []string{"docs/", "docs/index.md", "llms.txt", "openapi.json"} {
		c.follow("/", start)
	}
	err := filepath.WalkDir("../ui/static", func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		script, err := os.ReadFile(file)
		for _, link := range webUILinks.FindAllSubmatch(script, -1) {
			c.follow("/"+entry.Name(), string(link[1]))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range Pages() {
		if c.bodies["/docs/"+p.Name] == "" || c.bodies["/docs/"+p.Name+".md"] == "" {
			t.Errorf("no link leads to both forms of the page %s", p.Name)
		}
	}
}

// An example's page has the files that its links name, unchanged.
func TestExamplePages(t *testing.T) {
	t.Parallel()
	readmes, err := filepath.Glob("../../examples/*/README.md")
	if err != nil || len(readmes) == 0 {
		t.Fatal("no examples found: ", err)
	}
	for _, file := range readmes {
		if name := examplePrefix + filepath.Base(filepath.Dir(file)); !Exists(name) {
			t.Errorf("%s is not listed in index.md", file)
		}
	}
	want, err := os.ReadFile("../../examples/django/shop/tasks.py")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := Markdown("example-django", "shoptaskspy"); !strings.Contains(got, "````python\n"+string(want)+"````") {
		t.Errorf("got %q, %v, want the content of the file", got, err)
	}
}
