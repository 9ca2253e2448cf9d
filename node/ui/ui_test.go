package ui

import (
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

func TestHandler(t *testing.T) {
	t.Parallel()
	handler := Handler()
	get := func(method, target, etag string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(method, target, nil)
		r.Header.Set("If-None-Match", etag)
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		return w
	}
	root := get("GET", "/", "")
	if root.Code != 200 || !strings.Contains(root.Body.String(), "<title>coflux-node</title>") || root.Header().Get("Content-Type") != "text/html; charset=utf-8" {
		t.Errorf("%d %v", root.Code, root.Header())
	}
	if cached := get("GET", "/", root.Header().Get("ETag")); cached.Code != 304 || cached.Body.Len() != 0 {
		t.Errorf("unchanged page: %d", cached.Code)
	}
	if js := get("GET", "/app.js", ""); js.Code != 200 || js.Header().Get("Content-Type") != "text/javascript; charset=utf-8" {
		t.Errorf("%d %v", js.Code, js.Header())
	}
	r := httptest.NewRequest("GET", "/pages/runs.js", nil)
	r.Header.Set("Accept-Encoding", "gzip, br")
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, r)
	gzipReader, err := gzip.NewReader(w.Body)
	if err != nil {
		t.Fatal(err)
	}
	if text, err := io.ReadAll(gzipReader); err != nil || string(text) != get("GET", "/pages/runs.js", "").Body.String() {
		t.Errorf("compressed: %v %.100s", err, text)
	}
	for _, target := range []string{"/x.js", "/pages", "/pages/", "/static/app.js", "/../ui.go", "/static", "/api/nodes"} {
		if w := get("GET", target, ""); w.Code != 404 {
			t.Errorf("%s: %d", target, w.Code)
		}
	}
	if w := get("POST", "/", ""); w.Code != 405 {
		t.Errorf("POST: %d", w.Code)
	}
}

var (
	importPattern      = regexp.MustCompile(`(?m)(?:from|import) ?"(\.[^"]+)"`)
	namedImportPattern = regexp.MustCompile(`(?m)^import \{\s([^}]+?),?\s\} from "(\.[^"]+)"`)
	// absoluteURLPattern matches host-relative URLs. api.js makes the URLs of get, post and
	// subscribe relative.
	absoluteURLPattern  = regexp.MustCompile("(?:href|src|action)=(?:\\$\\{)?[\"'`]/[^\"'`]*|(?:fetch|assign|EventSource)\\([\"'`]/[^\"'`]*")
	nativeDialogPattern = regexp.MustCompile(`\b(confirm|prompt|alert)\(`)
	linkPattern         = regexp.MustCompile(`(?:src|href)="([^"#]+)"`)
)

// Everything that the web UI needs is embedded, and nothing in it needs a laxer policy than
// default-src 'self'.
func TestUIIsSelfContained(t *testing.T) {
	t.Parallel()
	files := load()
	if len(files) < 5 {
		t.Fatalf("%d files", len(files))
	}
	for name, f := range files {
		if f.contentType == "" {
			t.Errorf("%s has no content type", name)
		}
		firstParty := path.Dir(name) != "vendor"
		if firstParty && absoluteURLPattern.MatchString(f.body) {
			t.Errorf("%s has %s, which breaks when a proxy serves the web UI under a path prefix", name, absoluteURLPattern.FindString(f.body))
		}
		dependencies := importPattern.FindAllStringSubmatch(f.body, -1)
		if path.Ext(name) == ".html" {
			dependencies = linkPattern.FindAllStringSubmatch(f.body, -1)
		}
		for _, m := range dependencies {
			if _, ok := files[path.Join(path.Dir(name), m[1])]; !ok {
				t.Errorf("%s needs %s, which is not embedded", name, m[1])
			}
		}
		if !firstParty {
			continue
		}
		for _, m := range namedImportPattern.FindAllStringSubmatch(f.body, -1) {
			for specifier := range strings.SplitSeq(m[1], ",") {
				importedName, _, _ := strings.Cut(strings.TrimSpace(specifier), " as ")
				exporter := files[path.Join(path.Dir(name), m[2])].body
				if !strings.Contains(m[2], "vendor/") && !regexp.MustCompile(`export [^\n]*\b`+regexp.QuoteMeta(importedName)+`\b`).MatchString(exporter) {
					t.Errorf("%s imports %s, which %s does not export", name, importedName, m[2])
				}
			}
		}
		for _, bad := range []string{"https://", "//cdn", "innerHTML", "dangerouslySet", "outerHTML", "insertAdjacentHTML", "document.write", "eval(", "new Function", "javascript:", "style=\""} {
			if strings.Contains(f.body, bad) {
				t.Errorf("%s contains %q", name, bad)
			}
		}
		if call := nativeDialogPattern.FindString(f.body); call != "" {
			t.Errorf("%s calls %s): use dialog.js", name, call)
		}
		if path.Ext(name) != ".svg" && strings.Contains(f.body, "http://") {
			t.Errorf("%s references another host", name)
		}
	}
	if inline := regexp.MustCompile(`(?s)<script[^>]*>[^<]+</script>|<style|\son[a-z]+=`).FindString(files["index.html"].body); inline != "" {
		t.Errorf("inline code: %s", inline)
	}
}

// TestLibraries compares the vendored libraries with their upstream releases, as recorded in
// static/vendor/libraries.txt.
func TestLibraries(t *testing.T) {
	t.Parallel()
	files := load()
	rows := regexp.MustCompile(`(?m)^(\S+\.(?:js|css)) .* ([0-9a-f]{64})$`).FindAllStringSubmatch(files["vendor/libraries.txt"].body, -1)
	restoreImports := strings.NewReplacer(`from"./preact.js"`, `from"preact"`, `from"./hooks.js"`, `from"preact/hooks"`, `from"./signals-core.js"`, `from"@preact/signals-core"`)
	listed := map[string]bool{}
	for _, row := range rows {
		listed["vendor/"+row[1]] = true
		if sum := sha256.Sum256([]byte(restoreImports.Replace(files["vendor/"+row[1]].body))); hex.EncodeToString(sum[:]) != row[2] {
			t.Errorf("%s differs from the published release", row[1])
		}
	}
	for name := range files {
		if path.Dir(name) == "vendor" && path.Ext(name) != ".txt" && !listed[name] {
			t.Errorf("%s is not in libraries.txt", name)
		}
	}
}

// TestScripts runs the web UI's JavaScript if Node.js is installed.
func TestScripts(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	node, err := exec.LookPath("node")
	if err != nil {
		t.Skip("node (nodejs.org) is not on the PATH, so the web UI's code cannot be run")
	}
	if exec.Command(node, "-e", "JSON.rawJSON(1)").Run() != nil {
		t.Skip("this Node.js is too old to read JSON numbers exactly, as browsers do: use version 22 or newer")
	}
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("static")); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "package.json"), []byte(`{"type":"module"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	tests, err := filepath.Glob("testdata/*.js")
	if err != nil || len(tests) == 0 {
		t.Fatal("no tests", err)
	}
	for _, name := range tests {
		t.Run(filepath.Base(name), func(t *testing.T) {
			t.Parallel()
			program, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			cmd := exec.Command(node, "--no-warnings", "--input-type=module", "-e", string(program))
			cmd.Dir = dir
			cmd.Env = append(os.Environ(), "TZ=Asia/Tokyo")
			if out, err := cmd.CombinedOutput(); err != nil || string(out) != "passed" {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}
