package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/flaghelp"
)

// commonCommands are the sections of 'coflux --help', which must fit on one screen. Each command has
// a description that fits on one line of 80 columns.
var commonCommands = []struct {
	title    string
	commands [][2]string
}{
	{"Develop", [][2]string{
		{"init", "Create a project"},
		{"dev", "Serve the project on this machine, or run one workflow"},
		{"docs", "Print or search the manual"},
	}},
	{"Deploy and start", [][2]string{
		{"login", "Save a token for a mesh"},
		{"deploy", "Deploy a project's code to all nodes"},
		{"rollback", "Roll back to an older version of a deployment"},
		{"secrets set", "Set a secret for tasks and workflows"},
		{"submit", "Start a workflow and wait for it"},
		{"run", "Send a single file to all nodes, and run its workflow"},
		{"schedules set", "Start a workflow at fixed times"},
	}},
	{"Inspect and repair", [][2]string{
		{"runs list", "List and search runs"},
		{"runs inspect", "Show a run and its steps"},
		{"logs", "Show the logs and output of a run"},
		{"why", "Explain what a run is waiting for"},
		{"open", "Open the web UI"},
		{"failures", "List the failed runs, by workflow and error"},
		{"runs rerun", "Rerun a workflow or a step"},
		{"runs cancel", "Cancel runs"},
		{"fix", "Debug a failed step on this machine, and continue its run"},
		{"doctor", "Check the health of the mesh"},
	}},
}

// printShortHelp prints the common commands, and the names of the groups of commands.
func printShortHelp(a *cli.App) {
	width := helpWidth(a)
	var b strings.Builder
	b.WriteString(flaghelp.Lines(helpTitle, width) + "\n\nUsage: coflux COMMAND [flags]\n")
	for _, section := range commonCommands {
		b.WriteString("\n" + section.title + ":\n")
		for _, c := range section.commands {
			fmt.Fprintf(&b, "  %-14s %s\n", c[0], flaghelp.Wrap(c[1], width, 17, 17))
		}
	}
	b.WriteString("\nGroups of commands:\n  " + flaghelp.Wrap(strings.Join(groupNames(), ", "), width, 2, 2) + "\n\n")
	b.WriteString(flaghelp.Lines("'coflux help NAME' explains a command or group; 'coflux help all' lists all.", width) + "\n")
	fmt.Fprint(a.Stdout, b.String())
}

// groupNames returns the words that have subcommands, sorted.
func groupNames() (names []string) {
	for _, c := range commands() {
		if word, _, ok := strings.Cut(c.Name, " "); ok && !c.Hidden {
			names = append(names, word)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
