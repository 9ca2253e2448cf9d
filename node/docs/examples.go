package docs

import (
	"bytes"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/parser"

	"github.com/coflux-mesh/coflux/examples"
)

// This file turns each example project into a page: its README, followed by its other files.

// examplePrefix starts the name of an example's page. The rest is the name of its directory.
const examplePrefix = "example-"

const readme = "README.md"

// languages maps file extensions to the languages of code blocks.
var languages = map[string]string{
	".ipynb": "json", ".py": "python", ".sbatch": "sh", ".sh": "sh", ".sql": "sql", ".toml": "toml", ".yaml": "yaml", ".yml": "yaml",
}

// examplePage returns the Markdown source of an example's page.
func examplePage(example string) []byte {
	dir, err := fs.Sub(examples.Files, example)
	must(err)
	text, err := fs.ReadFile(dir, readme)
	must(err)
	out := bytes.NewBuffer(resolveLinks(text, "examples/"+example))
	heading := "\n## Files\n"
	must(fs.WalkDir(dir, ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || file == readme {
			return err
		}
		content, err := fs.ReadFile(dir, file)
		fmt.Fprintf(out, "%s\n### `%s`\n\n", heading, file)
		heading = ""
		if len(content) == 0 {
			out.WriteString("This file is empty.\n")
		} else {
			fmt.Fprintf(out, "````%s\n%s````\n", languages[path.Ext(file)], content)
		}
		return err
	}))
	return out.Bytes()
}

// exampleLink returns the link that leads to a file of the examples, such as pools/slurm.toml.
// fragment is a heading of a README, with its "#".
func exampleLink(file, fragment string) string {
	example, name, _ := strings.Cut(file, "/")
	if name != readme {
		fragment = "#" + string(parser.NewContext().IDs().Generate([]byte(name), ast.KindHeading))
	}
	return examplePrefix + example + ".md" + fragment
}
