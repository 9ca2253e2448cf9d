package docs

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
)

// pythonReference is the only reference page in llms-full.txt. The others would double its size, so
// the guides link to them.
const pythonReference = "reference-python"

// llmsIntroduction starts both files for coding assistants.
const llmsIntroduction = `# coflux-node

> A workflow engine for plain Python that runs on a few Linux machines, with high availability and
> without a database or broker.

coflux-node is not Coflux, the project that owns the name "coflux" on PyPI. The two share some
Python names, but differ in their options, commands and setup. Use only what this documentation
describes, and never run "pip install coflux". It matches the version of the node that serves it.
`

// fenceAnnotation matches the opening fence of an example, with the result that a test expects.
var fenceAnnotation = regexp.MustCompile("(?m)^(```python) .*$")

// llmsIndex returns the table of contents in the format that https://llmstxt.org specifies.
func llmsIndex(parts []part) []byte {
	out := bytes.NewBufferString(llmsIntroduction)
	out.WriteString("\n## All in one file\n\n- [Guides](llms-full.txt): all guides and the Python reference\n")
	for _, part := range parts {
		fmt.Fprintf(out, "\n## %s\n\n", part.Title)
		for _, l := range part.Pages {
			fmt.Fprintf(out, "- [%s](docs/%s.md)", l.Title, l.Name)
			if l.summary != "" {
				fmt.Fprintf(out, ": %s", l.summary)
			}
			out.WriteByte('\n')
		}
	}
	return out.Bytes()
}

// llmsFull returns the guides and the Python reference as one Markdown file.
func llmsFull(parts []part) []byte {
	out := bytes.NewBufferString(llmsIntroduction)
	for _, part := range parts {
		for _, l := range part.Pages {
			if !part.isReference() || l.Name == pythonReference {
				out.WriteByte('\n')
				out.Write(markdownPage(l.Name, "docs/"))
			}
		}
	}
	return out.Bytes()
}

// markdownPage returns the source of a page for readers outside the repository. dir is the path of
// /docs/ relative to the URL at which the result is served.
func markdownPage(name, dir string) []byte {
	source := fenceAnnotation.ReplaceAll(pageSource(name), []byte("$1"))
	return relativeLink.ReplaceAllFunc(source, func(link []byte) []byte {
		match := relativeLink.FindSubmatch(link)
		file, fragment := string(match[1]), string(match[2])
		switch {
		case file == "" && fragment != "":
			file = dir + name + ".md"
		case strings.HasSuffix(file, ".md") || strings.HasSuffix(file, ".json"):
			file = dir + file
		default: // code such as State[int](name)
			return link
		}
		return []byte("](" + file + fragment + ")")
	})
}
