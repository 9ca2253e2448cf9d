package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/flaghelp"
	"github.com/coflux-mesh/coflux/node/docs/reference"
)

const referenceHeader = `# Command line

` + "`coflux`" + ` talks to any node of a mesh. This page lists every command, with the same text as ` + "`coflux help COMMAND`" + `. For the node daemon,
` + "`coflux-node`" + `, see [Configuration](configuration.md).

Flags can appear anywhere on the command line. ` + "`--`" + ` ends flag parsing, so that an argument can start with ` + "`-`" + `. [Commands in scripts](runs.md#scripting-the-cli) explains how to specify
workflows, arguments and times, what each exit status means, and what ` + "`-o json`" + ` prints.

## Global flags

Every command accepts these flags. Each can also be set as an environment variable (` + "`COFLUX_HOST=node2`" + `) or in ` + "`coflux.toml`" + ` in the current directory
(` + "`host = \"node2\"`" + `). Flags take precedence over environment variables, which take precedence over the file.

`

// TestReference compares node/docs/cli.md with the table of commands and their help texts.
func TestReference(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	out.WriteString(referenceHeader + reference.Flags(flaghelp.Visible((&cli.GlobalOptions{}).Flags())))
	var groups []string
	written := map[string]bool{} // long help texts already written
	for _, c := range commands() {
		if word, _, _ := strings.Cut(c.Name, " "); !c.Hidden && !slices.Contains(groups, word) {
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
			if first, _, _ := strings.Cut(c.Name, " "); first != word || c.Hidden {
				continue
			}
			if c.Name != word || level == "##" { // otherwise the group's heading has already been written
				fmt.Fprintf(&out, "\n%s coflux %s\n", level, c.Name)
			}
			fmt.Fprintf(&out, "\n%s.\n\n```text\n%s\n```\n", reference.Sentence(c.Short), strings.TrimSpace("coflux "+c.Name+" "+c.Args))
			if c.Long != "" && written[c.Long] {
				continue // its help text is the same as another command's
			}
			if written[c.Long] = true; c.Long != "" {
				out.WriteString("\n" + reference.Prose(c.Long))
			}
			commandFlags := cli.NewFlagSet(c.Name)
			c.Options().AddFlags(commandFlags)
			if commandFlags.HasAvailableFlags() {
				out.WriteString("\n" + reference.Flags(flaghelp.Visible(commandFlags)))
			}
		}
	}
	reference.CheckUpToDate(t, "cli.md", out.String(), "./cmd/coflux -run TestReference", *update)
}
