// Package ui embeds a node's web UI: ES modules, without a build step, that use the node's HTTP
// API.
package ui

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"io/fs"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync"
)

//go:embed static
var static embed.FS

// contentTypes holds the content types of the embedded files, so that they do not depend on the
// machine that serves them.
var contentTypes = map[string]string{
	".html": "text/html; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".svg":  "image/svg+xml",
	".txt":  "text/plain; charset=utf-8",
}

// file is one embedded file, ready to be sent.
type file struct {
	body, gzipped     string
	contentType, etag string
}

// Handler serves the web UI at /, the desk at /do/ and their assets, and 404 for anything else. The
// caller sets the content security policy.
func Handler() http.Handler {
	files := sync.OnceValue(load) // loaded lazily, because a node's web UI may never be opened
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			w.Header().Set("Allow", "GET, HEAD")
			http.Error(w, "the web UI supports only GET and HEAD requests", http.StatusMethodNotAllowed)
			return
		}
		name := strings.TrimPrefix(r.URL.Path, "/")
		switch workflow, desk := strings.CutPrefix(name, "do/"); {
		case name == "":
			name = "index.html"
		case name == "do":
			redirect(w, "do/")
			return
		case desk && strings.HasSuffix(workflow, "/"):
			redirect(w, "../"+url.PathEscape(path.Base(workflow)))
			return
		case desk && !strings.Contains(workflow, "/"):
			name = "desk/index.html"
		}
		f, ok := files()[name]
		if !ok {
			http.Error(w, "page not found", http.StatusNotFound)
			return
		}
		h := w.Header()
		h.Set("Content-Type", f.contentType)
		h.Set("Cache-Control", "no-cache") // revalidated every time, sent only if changed
		h.Set("ETag", f.etag)
		h.Set("Vary", "Accept-Encoding")
		if r.Header.Get("If-None-Match") == f.etag {
			w.WriteHeader(http.StatusNotModified)
			return
		}
		body := f.body
		if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
			h.Set("Content-Encoding", "gzip")
			body = f.gzipped
		}
		_, _ = w.Write([]byte(body)) // the client may have disconnected
	})
}

// redirect is like http.Redirect, but keeps the URL relative, because a proxy may serve the web UI
// under a path prefix.
func redirect(w http.ResponseWriter, to string) {
	w.Header().Set("Location", to)
	w.WriteHeader(http.StatusFound)
}

func load() map[string]file {
	files := map[string]file{}
	err := fs.WalkDir(static, "static", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		body, err := fs.ReadFile(static, name)
		if err == nil && name == "static/index.html" {
			body, err = addPreloads(body)
		}
		sum := sha256.Sum256(body)
		files[strings.TrimPrefix(name, "static/")] = file{string(body), gzipString(body), contentTypes[path.Ext(name)], `W/"` + hex.EncodeToString(sum[:8]) + `"`}
		return err
	})
	if err != nil {
		panic(err) // cannot happen: the files are embedded
	}
	return files
}

// lazyModules lists the modules that only some views load.
var lazyModules = []string{"static/vendor/dagre.js", "static/vendor/marked.js", "static/vendor/uplot.js"}

// addPreloads adds preload links for all other modules to the page's head, so that a browser
// requests them in parallel instead of one import at a time.
func addPreloads(page []byte) ([]byte, error) {
	var links bytes.Buffer
	err := fs.WalkDir(static, "static", func(name string, _ fs.DirEntry, err error) error {
		if path.Ext(name) == ".js" && !slices.Contains(lazyModules, name) && path.Dir(name) != "static/desk" {
			links.WriteString(`<link rel="modulepreload" href="` + strings.TrimPrefix(name, "static/") + "\">\n")
		}
		return err
	})
	return bytes.Replace(page, []byte("</head>"), append(links.Bytes(), "</head>"...), 1), err
}

func gzipString(body []byte) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, _ = w.Write(body) // writing to a buffer cannot fail
	_ = w.Close()
	return b.String()
}
