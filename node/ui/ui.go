// Package ui is the web page of a node, embedded: ES modules without a build step that speak the node's HTTP interface.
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

// types are the content types of what is embedded, so that none depends on the machine that serves it.
var types = map[string]string{
	".html": "text/html; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".svg":  "image/svg+xml",
	".txt":  "text/plain; charset=utf-8",
}

// file is one embedded file, ready to be sent.
type file struct {
	body, zipped string
	kind, etag   string
}

// Handler serves the page at /, the desk at /do/ and their parts, and 404 for anything else. The caller sets the content security policy.
func Handler() http.Handler {
	files := sync.OnceValue(load) // a node whose page is never opened needs none of it
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			w.Header().Set("Allow", "GET, HEAD")
			http.Error(w, "the page can only be read", http.StatusMethodNotAllowed)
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
			http.Error(w, "there is no such page", http.StatusNotFound)
			return
		}
		h := w.Header()
		h.Set("Content-Type", f.kind)
		h.Set("Cache-Control", "no-cache") // asked about every time, sent only when it has changed
		h.Set("ETag", f.etag)
		h.Set("Vary", "Accept-Encoding")
		if r.Header.Get("If-None-Match") == f.etag {
			w.WriteHeader(http.StatusNotModified)
			return
		}
		body := f.body
		if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
			h.Set("Content-Encoding", "gzip")
			body = f.zipped
		}
		_, _ = w.Write([]byte(body)) // a client that has gone
	})
}

// redirect keeps the address relative, unlike that of the library: a proxy may have the page below a path.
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
			body, err = preloads(body)
		}
		sum := sha256.Sum256(body)
		files[strings.TrimPrefix(name, "static/")] = file{string(body), zip(body), types[path.Ext(name)], `W/"` + hex.EncodeToString(sum[:8]) + `"`}
		return err
	})
	if err != nil {
		panic(err) // cannot be: it is embedded
	}
	return files
}

// later are the modules that only some views load.
var later = []string{"static/vendor/dagre.js", "static/vendor/marked.js", "static/vendor/uplot.js"}

// preloads names the other modules in the page's head, so that a browser asks for them at once and not one import after the other.
func preloads(page []byte) ([]byte, error) {
	var links bytes.Buffer
	err := fs.WalkDir(static, "static", func(name string, _ fs.DirEntry, err error) error {
		if path.Ext(name) == ".js" && !slices.Contains(later, name) && path.Dir(name) != "static/desk" {
			links.WriteString(`<link rel="modulepreload" href="` + strings.TrimPrefix(name, "static/") + "\">\n")
		}
		return err
	})
	return bytes.Replace(page, []byte("</head>"), append(links.Bytes(), "</head>"...), 1), err
}

func zip(body []byte) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, _ = w.Write(body) // a buffer takes everything
	_ = w.Close()
	return b.String()
}
