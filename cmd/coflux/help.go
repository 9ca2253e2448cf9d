package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/flaghelp"
)

const helpTitle = "coflux - start workflows on a mesh of nodes and see their results"

const helpFooter = `
Flags may appear anywhere; "--" ends them, so that an argument can start with "-".
Every global flag can also be set with COFLUX_<NAME> or in the file specified by --config.

Exit status: 0 success; 1 an awaited run failed, or another operation failed; 2 the command is
invalid, and would fail again; 3 no node responded, or the mesh has no quorum: try again.

Quick start, on Linux or macOS:
  coflux-node    # a first workflow, on three nodes
`

// printOverview lists the most common commands.
func printOverview(a *cli.App) {
	a.Note("coflux starts workflows on a mesh of nodes and shows their results.\n")
	for _, g := range groups() {
		if g.common != "" {
			fmt.Fprintf(a.Stdout, "  %-10s %s\n", g.title, flaghelp.Wrap(g.common, helpWidth(a), 13, 13))
		}
	}
	a.Note("\nUse 'coflux help COMMAND' for help on a command, or 'coflux help all' to list all commands.\n'coflux docs' has the manual.")
}

// printHelp prints the help for cmd, or for all commands if cmd is nil.
func printHelp(a *cli.App, cmd *cli.Command) {
	width := helpWidth(a)
	var b strings.Builder
	if cmd != nil {
		b.WriteString(flaghelp.Lines(cmd.Short, width) + "\n\n" + formatUsage(cmd, width))
		if cmd.Long != "" {
			b.WriteString("\n" + flaghelp.Prose(cmd.Long, width))
		}
		if isGroup(cmd.Name) {
			b.WriteString("\nMore commands:\n" + commandList(commands(), cmd.Name+" ", width))
		}
		if !cmd.RawArgs {
			b.WriteString("\nGlobal flags:\n" + flaghelp.Text(width, flaghelp.Visible((&cli.GlobalOptions{}).Flags())...))
		}
		fmt.Fprint(a.Stdout, b.String())
		return
	}
	b.WriteString(flaghelp.Lines(helpTitle, width) + "\n\nUsage:\n  coflux COMMAND [flags]\n")
	for _, g := range groups() {
		b.WriteString("\n" + g.title + ":\n" + commandList(g.commands, "", width))
	}
	b.WriteString("\nGlobal flags:\n" + flaghelp.Text(width, flaghelp.Visible((&cli.GlobalOptions{}).Flags())...))
	b.WriteString("\n" + flaghelp.Prose(helpFooter, width))
	fmt.Fprint(a.Stdout, b.String())
}

// helpWidth returns the width at which help text is wrapped.
func helpWidth(a *cli.App) int {
	if !a.StdoutTTY {
		return flaghelp.DefaultWidth
	}
	width, _ := a.Size()
	return min(width, flaghelp.DefaultWidth)
}

func printGroup(a *cli.App, word string) {
	text := ""
	if listCommandFor(word) != nil {
		text = fmt.Sprintf("\n'coflux %s' without a command lists them.\n", word)
	}
	fmt.Fprintf(a.Stdout, "Usage:\n  coflux %s COMMAND [flags]\n\nCommands:\n%s%s", word, commandList(commands(), word+" ", helpWidth(a)), text)
}

func commandList(cmds []cli.Command, prefix string, width int) string {
	var b strings.Builder
	for _, c := range cmds {
		if !c.Hidden && strings.HasPrefix(c.Name, prefix) {
			fmt.Fprintf(&b, "  %-20s %s\n", c.Name, flaghelp.Wrap(c.Short, width, 23, 23))
		}
	}
	return b.String()
}

// formatUsage formats the usage line and the command's own flags.
func formatUsage(cmd *cli.Command, width int) string {
	var b strings.Builder
	b.WriteString("Usage:\n  " + flaghelp.Wrap(strings.Join(strings.Fields("coflux "+cmd.Name+" "+cmd.Args+" [flags]"), " "), width, 2, 6) + "\n")
	cmdFlags := cli.NewFlagSet(cmd.Name)
	cmd.Options().AddFlags(cmdFlags)
	if cmdFlags.HasAvailableFlags() {
		b.WriteString("\nFlags:\n" + flaghelp.Text(width, flaghelp.Visible(cmdFlags)...))
	}
	return b.String()
}

// showHelp implements 'coflux help'.
func showHelp(_ context.Context, a *cli.App, args []string) error {
	if len(args) == 0 {
		printShortHelp(a)
		return nil
	}
	if args[0] == "all" {
		printHelp(a, nil)
		return nil
	}
	var rest []string
	cmd := findCommand(args, &rest)
	if cmd == nil && len(args) == 1 && isGroup(args[0]) {
		printGroup(a, args[0])
		return nil
	}
	if cmd == nil || len(rest) > 0 {
		return unknownCommand(args)
	}
	if cmd.RawArgs {
		return cmd.Options().Run(context.Background(), a, []string{"--help"})
	}
	printHelp(a, cmd)
	return nil
}
