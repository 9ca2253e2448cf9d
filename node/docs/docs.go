// Package docs contains the documentation: Markdown files that are readable in the repository and
// that every node serves as HTML pages. The CLI prints and searches the same pages.
package docs

import (
	"bytes"
	"net/http"
	"path"
	"strings"
	"sync"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	cells "github.com/yuin/goldmark/extension/ast"
	"github.com/yuin/goldmark/text"
)

// index is the table of contents. Each list under one of its headings is a part of the navigation,
// and each link in it is a page.
const index = "index"

// plainTextType is the content type of Markdown, because some browsers download text/markdown.
const plainTextType = "text/plain; charset=utf-8"

// part is a group of pages in the navigation.
type part struct {
	Title string
	Pages []link
}

// isReference reports whether the pages are for looking things up, unlike the guides.
func (p part) isReference() bool {
	return p.Title == "Examples" || strings.HasPrefix(p.Title, "Reference")
}

type link struct{ Name, Title, summary string }

// page is one document rendered as HTML. Name is its file name without .md.
type page struct {
	Name, Title    string
	Body           markup
	Headings       []link // second-level headings
	Parts          []part
	Previous, Next *link
	Search         searchResponse // set on the search page, which has no body
}

// Routes are the patterns of all URLs that Handler serves.
var Routes = []string{"/docs/", "/openapi.json", "/llms.txt", "/llms-full.txt"}

// Handler serves the table of contents at /docs/, each page at /docs/NAME, and the search at
// /docs/search?q=WORDS. For programs, it serves the description of the HTTP API at /openapi.json,
// the documentation at /llms.txt and /llms-full.txt, and each page with the extension .md.
func Handler() http.Handler {
	markdown := newMarkdown()
	mux := http.NewServeMux()
	mux.HandleFunc("GET /docs/docs.css", serveContent("text/css; charset=utf-8", func() []byte { return read("docs.css") }))
	for _, route := range []string{"/openapi.json", "/docs/openapi.json"} {
		mux.HandleFunc("GET "+route, serveContent("application/json", func() []byte { return read("openapi.json") }))
	}
	parts := parseContents(markdown)
	mux.HandleFunc("GET /llms.txt", serveContent(plainTextType, sync.OnceValue(func() []byte { return llmsIndex(parts) })))
	mux.HandleFunc("GET /llms-full.txt", serveContent(plainTextType, sync.OnceValue(func() []byte { return llmsFull(parts) })))
	pages := []link{{Name: index}}
	for _, part := range parts {
		pages = append(pages, part.Pages...)
	}
	for i, l := range pages {
		html := sync.OnceValue(func() []byte { // lazy, because many nodes never serve it
			p := render(markdown, l.Name)
			p.Parts = parts
			if i > 1 {
				p.Previous = &pages[i-1]
			}
			if i+1 < len(pages) {
				p.Next = &pages[i+1]
			}
			return p.html()
		})
		route := "/docs/" + l.Name
		if l.Name == index {
			route = "/docs/{$}"
		}
		mux.HandleFunc("GET "+route, serveContent("text/html; charset=utf-8", html))
		mux.HandleFunc("GET /docs/"+l.Name+".md", serveContent(plainTextType, sync.OnceValue(func() []byte { return markdownPage(l.Name, "") })))
	}
	loadIndex := sync.OnceValue(func() *searchIndex { return newSearchIndex(sections(markdown, parts)) })
	mux.HandleFunc("GET /docs/search", func(w http.ResponseWriter, r *http.Request) {
		p := page{Title: "Search", Parts: parts, Search: loadIndex().search(r.URL.Query().Get("q"))}
		serveContent("text/html; charset=utf-8", p.html)(w, r)
	})
	return mux
}

func serveContent(contentType string, content func() []byte) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", contentType)
		_, _ = w.Write(content()) // fails only if the client has disconnected
	}
}

// parseContents reads the navigation from the table of contents.
func parseContents(markdown goldmark.Markdown) (parts []part) {
	source := pageSource(index)
	must(ast.Walk(markdown.Parser().Parse(text.NewReader(source)), func(n ast.Node, entering bool) (ast.WalkStatus, error) {
		switch n := n.(type) {
		case *ast.Heading:
			if entering && n.Level == 2 {
				parts = append(parts, part{Title: plainText(n, source)})
			}
		case *ast.Link:
			name, ok := strings.CutSuffix(string(n.Destination), ".md")
			if _, inList := n.Parent().Parent().(*ast.ListItem); entering && ok && inList {
				last := &parts[len(parts)-1]
				last.Pages = append(last.Pages, link{name, plainText(n, source), summary(n, source)})
			}
		}
		return ast.WalkContinue, nil
	}))
	return parts
}

// summary returns the text after the colon in the table of contents line that contains the link.
func summary(l *ast.Link, source []byte) string {
	_, after, _ := strings.Cut(plainText(l.Parent(), source), ": ")
	return after
}

func render(markdown goldmark.Markdown, name string) page {
	source := pageSource(name)
	doc := markdown.Parser().Parse(text.NewReader(source))
	p := page{Name: name, Title: plainText(doc.FirstChild(), source)}
	must(ast.Walk(doc, func(n ast.Node, entering bool) (ast.WalkStatus, error) {
		switch n := n.(type) {
		case *ast.Link: // python.md in the repository is /docs/python here
			if file, fragment, ok := strings.Cut(string(n.Destination), ".md"); entering && path.Base(file) == file && (ok || path.Ext(file) == ".json") {
				n.Destination = []byte("./" + strings.TrimPrefix(file, index) + fragment)
			}
		case *ast.Heading:
			id, ok := n.AttributeString("id")
			if entering || !ok || n.Level == 1 {
				break
			}
			if n.Level == 2 {
				p.Headings = append(p.Headings, link{Name: string(id.([]byte)), Title: plainText(n, source)})
			}
			anchor := ast.NewLink()
			anchor.Destination = append([]byte("#"), id.([]byte)...)
			anchor.SetAttributeString("class", []byte("anchor"))
			anchor.AppendChild(anchor, ast.NewString([]byte("#")))
			n.AppendChild(n, anchor)
		}
		return ast.WalkContinue, nil
	}))
	var out bytes.Buffer
	must(markdown.Renderer().Render(&out, source, doc))
	p.Body = markup(out.String())
	return p
}

// sections splits all pages at their headings.
func sections(markdown goldmark.Markdown, parts []part) (all []section) {
	for _, part := range parts {
		for _, l := range part.Pages {
			source := pageSource(l.Name)
			doc := markdown.Parser().Parse(text.NewReader(source))
			top := section{Page: plainText(doc.FirstChild(), source), URL: "./" + l.Name, summary: l.summary, reference: part.isReference()}
			all = append(all, top)
			for n := doc.FirstChild().NextSibling(); n != nil; n = n.NextSibling() {
				if id, ok := n.AttributeString("id"); ok && n.Kind() == ast.KindHeading {
					all = append(all, section{Page: top.Page, Heading: plainText(n, source), URL: top.URL + "#" + string(id.([]byte)), reference: top.reference})
				} else {
					last := &all[len(all)-1]
					last.text = strings.TrimSpace(last.text + " " + plainText(n, source))
				}
			}
		}
	}
	synonyms := parseSynonyms(string(read("synonyms.txt")))
	for i := range all {
		all[i].synonyms = synonyms[all[i].URL]
	}
	return all
}

// plainText returns the text of a node without markup, on one line.
func plainText(n ast.Node, source []byte) string {
	var out strings.Builder
	must(ast.Walk(n, func(n ast.Node, entering bool) (ast.WalkStatus, error) {
		if !entering {
			return ast.WalkContinue, nil
		}
		if n.Type() == ast.TypeBlock {
			out.WriteByte(' ')
		}
		switch n := n.(type) {
		case *ast.Text:
			out.Write(n.Value(source))
			if n.SoftLineBreak() {
				out.WriteByte(' ')
			}
		case *ast.AutoLink:
			out.Write(n.Label(source))
		case *ast.FencedCodeBlock, *ast.CodeBlock:
			out.Write(n.Lines().Value(source))
		case *cells.TableCell:
			if n.PreviousSibling() != nil && n.HasChildren() {
				out.WriteString("· ")
			}
		}
		return ast.WalkContinue, nil
	}))
	return strings.Join(strings.Fields(out.String()), " ")
}

// must panics on errors that cannot occur, because the documents are embedded in the program.
func must(err error) {
	if err != nil {
		panic(err)
	}
}
