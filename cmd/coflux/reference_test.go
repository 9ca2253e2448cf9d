package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/flaghelp"
	"github.com/coflux-mesh/coflux/node/docs/reference"
)

const referenceHead = `# Command line

` + "`coflux`" + ` talks to any node of a mesh. This page has every command, as ` + "`coflux help COMMAND`" + ` explains it. The program that is a node,
` + "`coflux-node`" + `, has [a page of its own](configuration.md).

Flags may stand anywhere in the line. ` + "`--`" + ` ends them, so that an argument can start with ` + "`-`" + `. [Commands in scripts](scripts.md) explains how to write
workflows, arguments and times, what the exit status says, and what ` + "`-o json`" + ` gives.

## Global flags

Every command takes these. Each can also be a variable (` + "`COFLUX_HOST=node2`" + `), or a line of the file ` + "`coflux.toml`" + ` in the current directory
(` + "`host = \"node2\"`" + `). A flag wins over a variable, and a variable over the file.

`

// TestReference compares node/docs/cli.md with the table of commands and their help texts.
func TestReference(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	out.WriteString(referenceHead + reference.Flags(flaghelp.Visible((&globalOptions{}).flags())))
	var groups []string
	shown := map[string]bool{} // long help texts already written
	for _, c := range commands() {
		if word, _, _ := strings.Cut(c.name, " "); !c.hidden && !slices.Contains(groups, word) {
			groups = append(groups, word)
		}
	}
	for _, word := range groups {
		level := "##"
		if isGroup(word) {
			fmt.Fprintf(&out, "\n## coflux %s\n", word)
			level = "###"
		}
		for _, c := range commands() {
			if first, _, _ := strings.Cut(c.name, " "); first != word || c.hidden {
				continue
			}
			if c.name != word || level == "##" { // otherwise the group has the heading already
				fmt.Fprintf(&out, "\n%s coflux %s\n", level, c.name)
			}
			fmt.Fprintf(&out, "\n%s.\n\n```text\n%s\n```\n", reference.Sentence(c.short), strings.TrimSpace("coflux "+c.name+" "+c.args))
			if c.long != "" && shown[c.long] {
				continue // "the same as" another one
			}
			if shown[c.long] = true; c.long != "" {
				out.WriteString("\n" + reference.Prose(c.long))
			}
			own := newFlagSet(c.name)
			c.options().AddFlags(own)
			if own.HasAvailableFlags() {
				out.WriteString("\n" + reference.Flags(flaghelp.Visible(own)))
			}
		}
	}
	reference.CheckUpToDate(t, "cli.md", out.String(), "./cmd/coflux -run TestReference", *update)
}
