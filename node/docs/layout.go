package docs

import (
	"bytes"
	"cmp"
	"fmt"
	"html"
	"strings"
)

// The pages are written without html/template, because importing it makes the linker keep every
// exported method of the program.

// markup is HTML that is safe to write as it is. String constants convert to it implicitly, and
// other strings do not.
type markup string

type htmlWriter struct{ out bytes.Buffer }

// printf writes format, and escapes every string argument. That is safe in text and in
// double-quoted attributes. The format of a URL must start with "./" or "#", which rules out a
// scheme.
func (w *htmlWriter) printf(format markup, args ...any) {
	for i, arg := range args {
		switch arg.(type) {
		case markup, int:
		default:
			args[i] = html.EscapeString(strings.ReplaceAll(fmt.Sprint(arg), "\x00", "\uFFFD"))
		}
	}
	fmt.Fprintf(&w.out, string(format), args...)
}

// pageStart matches the appearance of the web UI, whose style sheet it uses.
const pageStart = `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>%s - coflux-node</title>
<link rel="icon" href="../icon.svg" type="image/svg+xml">
<link rel="stylesheet" href="../style.css">
<link rel="stylesheet" href="docs.css">
</head>
<body class="docs">
<header><a class="brand" href="../">coflux-node</a> <a class="home" href="./">Documentation</a>
<form role="search" action="./search"><input type="search" name="q" value="%s" placeholder="Search" aria-label="Search the documentation"></form>
<a class="menu" href="#contents">Contents</a></header>
<main>`

func (p page) html() []byte {
	var w htmlWriter
	w.printf(pageStart, p.Title, p.Search.Query)
	if p.Body != "" {
		w.article(p)
	} else {
		w.search(p.Search)
	}
	w.printf("</main>\n")
	w.navigation(p)
	w.printf("\n</body>\n</html>\n")
	return w.out.Bytes()
}

func (w *htmlWriter) article(p page) {
	w.printf("<article>%s</article>\n<p class=\"prev-next\">", p.Body)
	if p.Previous != nil {
		w.printf(`<a rel="prev" href="./%s">← %s</a>`, p.Previous.Name, p.Previous.Title)
	}
	w.printf("\n")
	if p.Next != nil {
		w.printf(`<a rel="next" href="./%s">%s →</a>`, p.Next.Name, p.Next.Title)
	}
	w.printf("</p>")
}

func (w *htmlWriter) navigation(p page) {
	w.printf(`<nav id="contents" aria-label="Documentation">`)
	for _, part := range p.Parts {
		w.printf("\n<h2>%s</h2>\n<ul>", part.Title)
		for _, l := range part.Pages {
			w.printf("\n<li>")
			if l.Name == p.Name {
				w.printf(`<a href="./%s" aria-current="page">%s</a>`, l.Name, l.Title)
				w.headings(p.Headings)
			} else {
				w.printf(`<a href="./%s">%s</a>`, l.Name, l.Title)
			}
			w.printf("</li>")
		}
		w.printf("\n</ul>")
	}
	w.printf("\n</nav>")
}

func (w *htmlWriter) headings(headings []link) {
	if len(headings) == 0 {
		return
	}
	w.printf("\n<ul>")
	for _, h := range headings {
		w.printf(`<li><a href="#%s">%s</a></li>`, h.Name, h.Title)
	}
	w.printf("</ul>")
}

func (w *htmlWriter) search(s searchResponse) {
	w.printf("<article><h1>Search</h1>\n<p class=\"muted\">")
	switch {
	case s.Query == "":
		w.printf("Type a few words, an option name or an error message in the field above.")
	case len(s.Results) == 0:
		w.printf(
			`Nothing was found for “%s”. Try another word, or see the <a href="./">table of contents</a>.`,
			s.Query,
		)
	default:
		w.matchCount(s)
	}
	w.printf("</p>\n")
	if len(s.Results) > 0 {
		w.printf(`<ol class="results">`)
		for _, r := range s.Results {
			w.result(r)
		}
		w.printf("\n</ol>")
	}
	w.printf("</article>")
}

func (w *htmlWriter) matchCount(s searchResponse) {
	if s.Corrected != "" {
		w.printf("Nothing was found for “%s”. ", s.Query)
	}
	if s.Total == 1 {
		w.printf("1 section matches")
	} else {
		w.printf("%d sections match", s.Total)
	}
	if s.Partial {
		w.printf(" only some of the words in")
	}
	w.printf(" “%s”.", cmp.Or(s.Corrected, s.Query))
	if s.Total > len(s.Results) {
		w.printf(" Showing the top %d.", len(s.Results))
	}
}

func (w *htmlWriter) result(r result) {
	w.printf("\n<li><a href=\"./%s\">%s", strings.TrimPrefix(r.URL, "./"), r.Page)
	if r.Heading != "" {
		w.printf(" › %s", r.Heading)
	}
	w.printf("</a>\n<p>")
	for _, f := range r.Excerpt {
		if f.Marked {
			w.printf("<mark>%s</mark>", f.Text)
		} else {
			w.printf("%s", f.Text)
		}
	}
	w.printf("</p></li>")
}
