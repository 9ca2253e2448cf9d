package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/flaghelp"
)

const helpTitle = "coflux - start workflows on a mesh of nodes and see their results"

const helpFooter = `
Flags may appear anywhere; "--" ends them, so that an argument can start with "-".
Every global flag can also be set with COFLUX_<NAME> or in the file specified by --config.

Exit status: 0 success; 1 an awaited run failed, or another operation failed; 2 the command is
invalid, and would fail again; 3 no node responded, or the mesh has no quorum: try again.

Quick start, on Linux:
  coflux-node    # a first workflow, on three nodes
`

// printOverview lists the most common commands.
func (a *app) printOverview() {
	a.note("coflux starts workflows on a mesh of nodes and shows their results.\n")
	for _, g := range groups() {
		if g.common != "" {
			fmt.Fprintf(a.stdout, "  %-10s %s\n", g.title, flaghelp.Wrap(g.common, a.helpWidth(), 13, 13))
		}
	}
	a.note("\nUse 'coflux help COMMAND' for help on a command, or 'coflux help all' to list all commands.\n'coflux docs' has the manual.")
}

// printHelp prints the help for cmd, or for all commands if cmd is nil.
func (a *app) printHelp(cmd *command) {
	width := a.helpWidth()
	var b strings.Builder
	if cmd != nil {
		b.WriteString(flaghelp.Lines(cmd.short, width) + "\n\n" + formatUsage(cmd, width))
		if cmd.long != "" {
			b.WriteString("\n" + flaghelp.Prose(cmd.long, width))
		}
		if isGroup(cmd.name) {
			b.WriteString("\nMore commands:\n" + commandList(commands(), cmd.name+" ", width))
		}
		if !cmd.rawArgs {
			b.WriteString("\nGlobal flags:\n" + flaghelp.Text(width, flaghelp.Visible((&globalOptions{}).flags())...))
		}
		fmt.Fprint(a.stdout, b.String())
		return
	}
	b.WriteString(flaghelp.Lines(helpTitle, width) + "\n\nUsage:\n  coflux COMMAND [flags]\n")
	for _, g := range groups() {
		b.WriteString("\n" + g.title + ":\n" + commandList(g.commands, "", width))
	}
	b.WriteString("\nGlobal flags:\n" + flaghelp.Text(width, flaghelp.Visible((&globalOptions{}).flags())...))
	b.WriteString("\n" + flaghelp.Prose(helpFooter, width))
	fmt.Fprint(a.stdout, b.String())
}

// helpWidth returns the width at which help text is wrapped.
func (a *app) helpWidth() int {
	if !a.stdoutTTY {
		return flaghelp.DefaultWidth
	}
	width, _ := a.size()
	return min(width, flaghelp.DefaultWidth)
}

func (a *app) printGroup(word string) {
	text := ""
	if listCommandFor(word) != nil {
		text = fmt.Sprintf("\n'coflux %s' without a command lists them.\n", word)
	}
	fmt.Fprintf(a.stdout, "Usage:\n  coflux %s COMMAND [flags]\n\nCommands:\n%s%s", word, commandList(commands(), word+" ", a.helpWidth()), text)
}

func commandList(cmds []command, prefix string, width int) string {
	var b strings.Builder
	for _, c := range cmds {
		if !c.hidden && strings.HasPrefix(c.name, prefix) {
			fmt.Fprintf(&b, "  %-20s %s\n", c.name, flaghelp.Wrap(c.short, width, 23, 23))
		}
	}
	return b.String()
}

// formatUsage formats the usage line and the command's own flags.
func formatUsage(cmd *command, width int) string {
	var b strings.Builder
	b.WriteString("Usage:\n  " + flaghelp.Wrap(strings.Join(strings.Fields("coflux "+cmd.name+" "+cmd.args+" [flags]"), " "), width, 2, 6) + "\n")
	cmdFlags := newFlagSet(cmd.name)
	cmd.options().AddFlags(cmdFlags)
	if cmdFlags.HasAvailableFlags() {
		b.WriteString("\nFlags:\n" + flaghelp.Text(width, flaghelp.Visible(cmdFlags)...))
	}
	return b.String()
}

// showHelp implements 'coflux help'.
func showHelp(_ context.Context, a *app, args []string) error {
	if len(args) == 0 {
		a.printShortHelp()
		return nil
	}
	if args[0] == "all" {
		a.printHelp(nil)
		return nil
	}
	var rest []string
	cmd := findCommand(args, &rest)
	if cmd == nil && len(args) == 1 && isGroup(args[0]) {
		a.printGroup(args[0])
		return nil
	}
	if cmd == nil || len(rest) > 0 {
		return unknownCommand(args)
	}
	if cmd.rawArgs {
		return cmd.options().run(context.Background(), a, []string{"--help"})
	}
	a.printHelp(cmd)
	return nil
}
