package docs

import (
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"
)

func get(handler http.Handler, path string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
	return w
}

// hasHeading reports whether the HTML page at path has a heading with the given ID.
func hasHeading(handler http.Handler, path, id string) bool {
	return strings.Contains(get(handler, path).Body.String(), ` id="`+id+`"`)
}

// Every document is listed in index.md, and renders as a page.
func TestPages(t *testing.T) {
	t.Parallel()
	handler := Handler()
	entries, err := os.ReadDir(".")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		name, ok := strings.CutSuffix(e.Name(), ".md")
		if !ok {
			continue
		}
		path := "/docs/" + strings.TrimPrefix(name, index)
		w := get(handler, path)
		body := w.Body.String()
		if w.Code != http.StatusOK || !strings.Contains(body, "<h1") || !strings.Contains(body, "</html>") {
			t.Errorf("%s: %d %.300s\nis %s listed in index.md?", path, w.Code, body, e.Name())
		}
		if strings.Contains(body, " style=") || strings.Contains(body, "<script") {
			t.Errorf("%s has inline styles or scripts, which the browser blocks", path)
		}
	}
	if w := get(handler, "/docs/nothing"); w.Code != http.StatusNotFound {
		t.Errorf("unknown page: status %d, want 404", w.Code)
	}
}

// The colors come from the web UI's stylesheet.
func TestColors(t *testing.T) {
	t.Parallel()
	stylesheet, err := os.ReadFile("../ui/static/style.css")
	if err != nil {
		t.Fatal(err)
	}
	for _, match := range regexp.MustCompile(`var\((--[a-z-]+)\)`).FindAllStringSubmatch(string(read("docs.css")), -1) {
		if !strings.Contains(string(stylesheet), match[1]+":") {
			t.Errorf("docs.css uses %s, which style.css does not define", match[1])
		}
	}
}

// Text before the first heading of a part, nested lists and inline links do not become navigation
// entries.
func TestNavigation(t *testing.T) {
	t.Parallel()
	body := get(Handler(), "/docs/python").Body.String()
	for _, want := range []string{`<a href="./python" aria-current="page">Writing workflows</a>`, `<li><a href="#calling-tasks">Calling tasks</a></li>`, `rel="next" href="./map"`} {
		if !strings.Contains(body, want) {
			t.Errorf("%s is missing", want)
		}
	}
}
