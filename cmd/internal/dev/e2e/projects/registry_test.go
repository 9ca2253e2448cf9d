//go:build e2e

package projects

import (
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// registry serves a public index under /simple, and one with only the package "private" under
// /private. As a proxy, it refuses every request.
type registry struct {
	*httptest.Server
	t     *testing.T
	files sync.Map // the contents, by file name
}

// startRegistry serves the wheels in a directory, and versions 0.5 and 1.0 of the test's packages.
// The Git repositories in root are under /git.
func startRegistry(t *testing.T, wheels, root string) *registry {
	r := &registry{t: t}
	names, _ := filepath.Glob(filepath.Join(wheels, "*.whl"))
	for _, name := range names {
		content, err := os.ReadFile(name)
		must(t, err)
		r.files.Store(filepath.Base(name), content)
	}
	r.publish("0.5")
	r.publish("1.0")
	r.addZip("tagged-1.0.zip", map[string]string{
		"tagged-1.0/tagged.py":      "",
		"tagged-1.0/PKG-INFO":       "Metadata-Version: 2.1\nName: tagged\nVersion: 1.0\n",
		"tagged-1.0/pyproject.toml": "[build-system]\nrequires = ['setuptools', 'setuptools-scm']\nbuild-backend = 'setuptools.build_meta'\n[project]\nname = 'tagged'\ndynamic = ['version']\n[tool.setuptools_scm]\n",
	})
	git, err := exec.LookPath("git")
	must(t, err)
	mux := http.NewServeMux()
	mux.Handle("/", r)
	mux.HandleFunc("/git/", func(w http.ResponseWriter, req *http.Request) {
		req.TransferEncoding = nil // package cgi refuses chunked bodies, but Git reads to the end
		(&cgi.Handler{Path: git, Args: []string{"http-backend"}, Root: "/git", Env: []string{"GIT_PROJECT_ROOT=" + root, "GIT_HTTP_EXPORT_ALL=1"}}).ServeHTTP(w, req)
	})
	r.Server = httptest.NewServer(mux)
	t.Cleanup(r.Close)
	return r
}

func (r *registry) publish(version string) {
	for _, name := range []string{"alpha", "beta", "gamma", "delta", "devtool", "private", "coflux"} {
		info, metadata := name+"-"+version+".dist-info/", fmt.Sprintf("Metadata-Version: 2.1\nName: %s\nVersion: %s\n", name, version)
		if name == "alpha" {
			metadata += "Provides-Extra: more\nRequires-Dist: beta>=1\nRequires-Dist: gamma; extra == 'more'\n"
		}
		r.addZip(name+"-"+version+"-py3-none-any.whl", map[string]string{
			name + ".py":      fmt.Sprintf("VALUE = %q\n", version),
			info + "METADATA": metadata,
			info + "WHEEL":    "Wheel-Version: 1.0\nGenerator: test\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
			info + "RECORD":   name + ".py,,\n" + info + "METADATA,,\n" + info + "WHEEL,,\n" + info + "RECORD,,\n",
		})
	}
}

func (r *registry) addZip(name string, files map[string]string) {
	var content bytes.Buffer
	archive := zip.NewWriter(&content)
	for file, text := range files {
		w, err := archive.Create(file)
		must(r.t, err)
		fmt.Fprint(w, text)
	}
	must(r.t, archive.Close())
	r.files.LoadOrStore(name, content.Bytes())
}

func (r *registry) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	wanted := path.Base(req.URL.Path)
	if content, ok := r.files.Load(wanted); ok {
		http.ServeContent(w, req, wanted, time.Time{}, bytes.NewReader(content.([]byte)))
		return
	}
	var links strings.Builder
	for file, content := range r.files.Range {
		name, _, _ := strings.Cut(strings.ToLower(file.(string)), "-")
		if strings.ReplaceAll(name, "_", "-") == wanted && strings.HasPrefix(req.URL.Path, "/private/") == (name == "private") {
			fmt.Fprintf(&links, "<a href=\"/files/%s#sha256=%x\">%[1]s</a>\n", file, sha256.Sum256(content.([]byte)))
		}
	}
	if links.Len() == 0 {
		http.NotFound(w, req)
		return
	}
	w.Header().Set("Cache-Control", "no-store")
	fmt.Fprintf(w, "<!DOCTYPE html>\n<html><body>%s</body></html>", &links)
}
