package docs

import (
	"embed"
	"io/fs"
	"path"
	"regexp"
	"strings"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/parser"

	"github.com/coflux-mesh/coflux/examples"
)

//go:embed *.md docs.css openapi.json synonyms.txt
var files embed.FS

// directory is the path of the pages in the repository.
const directory = "node/docs"

// relativeLink matches the destination of a link to a page, a heading or a repository file.
var relativeLink = regexp.MustCompile(`\]\(([\w./-]*)(#[\w-]+)?\)`)

func newMarkdown() goldmark.Markdown {
	return goldmark.New(
		goldmark.WithExtensions(extension.Linkify, extension.NewTable(extension.WithTableCellAlignMethod(extension.TableCellAlignAttribute))),
		goldmark.WithParserOptions(parser.WithAutoHeadingID()))
}

// pageSource returns the Markdown source of a page. Its links to other pages are file names.
func pageSource(name string) []byte {
	if example, ok := strings.CutPrefix(name, examplePrefix); ok {
		return examplePage(example)
	}
	return resolveLinks(read(name+".md"), directory)
}

// resolveLinks rewrites the links of a file in the repository directory dir, so that they lead to
// the pages that have their targets.
func resolveLinks(source []byte, dir string) []byte {
	return relativeLink.ReplaceAllFunc(source, func(link []byte) []byte {
		match := relativeLink.FindSubmatch(link)
		target, fragment := path.Join(dir, string(match[1])), string(match[2])
		if file, ok := strings.CutPrefix(target, directory+"/"); ok {
			return []byte("](" + file + fragment + ")")
		}
		file := strings.TrimPrefix(target, "examples/")
		if info, err := fs.Stat(examples.Files, file); err == nil && !info.IsDir() {
			return []byte("](" + exampleLink(file, fragment) + ")")
		}
		return link // a heading on the same page, or code such as State[int](name)
	})
}

func read(name string) []byte {
	content, err := files.ReadFile(name)
	must(err)
	return content
}
