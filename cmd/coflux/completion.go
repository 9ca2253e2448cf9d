package main

import (
	"context"
	"embed"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/flaghelp"
)

const completionHelp = `
Prints a shell completion script for commands, flags, and objects in the mesh: workflows, runs,
steps, questions, nodes and workspaces. Completion does not wait for a node that is slow to respond.
The Debian and Red Hat packages install the scripts. Otherwise, enable completion with one of these:

  bash   echo 'eval "$(coflux completion bash)"' >> ~/.bashrc
  zsh    echo 'eval "$(coflux completion zsh)"' >> ~/.zshrc       # after compinit
  fish   coflux completion fish > ~/.config/fish/completions/coflux.fish
`

//go:embed completion
var completionScripts embed.FS

// printCompletionScript prints the script for a shell.
func printCompletionScript(_ context.Context, a *cli.App, args []string) error {
	script, err := completionScripts.ReadFile("completion/" + args[0])
	if err != nil {
		return fmt.Errorf("completion is not available for %q: use bash, zsh or fish", args[0])
	}
	_, err = a.Stdout.Write(script)
	return err
}

// completionTimeout is how long a shell waits for candidates from the mesh.
const completionTimeout = 250 * time.Millisecond

// printCompletions prints the completions for a command line, one candidate and description per
// line. The last word is the one that is being typed, and may be empty.
func printCompletions(ctx context.Context, a *cli.App, args []string) error {
	ctx, cancel := context.WithTimeout(ctx, completionTimeout)
	defer cancel()
	a.Stderr = io.Discard // messages would garble the command line
	for _, match := range complete(ctx, a, args) {
		if _, err := fmt.Fprintf(a.Stdout, "%s\t%s\n", match.text, cli.Printable(strings.Join(strings.Fields(match.description), " "))); err != nil {
			return err
		}
	}
	return nil
}

// complete returns the candidates for the last of words.
func complete(ctx context.Context, a *cli.App, words []string) []candidate {
	if len(words) == 0 {
		words = []string{""}
	}
	prefix := words[len(words)-1]
	c := &completer{App: a, globals: a.Opts.Flags()}
	c.parseWords(words[:len(words)-1])
	return slices.DeleteFunc(c.find(ctx, prefix), func(match candidate) bool {
		return match != filesCandidate && (!strings.HasPrefix(match.text, prefix) || strings.ContainsFunc(match.text, isShellSpecial))
	})
}

// isShellSpecial reports whether r may have a special meaning to a shell. Names chosen by other
// users must not be able to run commands on this machine.
func isShellSpecial(r rune) bool {
	return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("_-.:/=+@", r)
}

// candidate is a possible completion and its description.
type candidate struct{ text, description string }

// filesCandidate makes the shell complete file names.
var filesCandidate = candidate{text: ":files"}

// completer holds the parsed words that precede the word being typed.
type completer struct {
	*cli.App
	globals    *pflag.FlagSet
	words      []string    // the command's name
	args       []string    // the command's arguments
	flag       *pflag.Flag // the flag whose value comes next
	flagsEnded bool        // "--" was seen, so no more flags follow
}

// parseWords parses the words that are already complete.
func (c *completer) parseWords(words []string) {
	for _, word := range words {
		switch {
		case c.flag != nil:
			c.set(c.flag, word)
			c.flag = nil
		case word == "--" && !c.flagsEnded:
			c.flagsEnded = true
		case len(word) > 1 && word[0] == '-' && !c.flagsEnded:
			c.parseFlag(word)
		case len(c.words) == 0 || len(c.words) == 1 && c.isCommand(c.words[0]+" "+word):
			c.words = append(c.words, word)
		default:
			c.args = append(c.args, word)
		}
	}
}

func (c *completer) isCommand(name string) bool {
	return slices.ContainsFunc(commands(), func(cmd cli.Command) bool { return cmd.Name == name })
}

func (c *completer) parseFlag(word string) {
	flagSet := c.flags()
	name, value, hasValue := strings.Cut(word, "=")
	f := flagSet.Lookup(strings.TrimPrefix(name, "--"))
	if !strings.HasPrefix(word, "--") {
		f, value, hasValue = flagSet.ShorthandLookup(word[1:2]), word[2:], len(word) > 2
	}
	switch {
	case f == nil || f.NoOptDefVal != "": // unknown, or takes no value
	case hasValue:
		c.set(f, value)
	default:
		c.flag = f
	}
}

// set applies f if it is a global flag, since it may select the node and the workspace to query.
func (c *completer) set(f *pflag.Flag, value string) {
	if c.globals.Lookup(f.Name) != nil {
		_ = c.globals.Set(f.Name, value) // the command itself reports invalid values
	}
}

// find returns the candidates for the word being typed.
func (c *completer) find(ctx context.Context, prefix string) []candidate {
	flag, _, hasValue := strings.Cut(prefix, "=")
	switch {
	case c.flag != nil:
		return c.values(ctx, c.flag, prefix)
	case c.flagsEnded || !strings.HasPrefix(prefix, "-"):
	case hasValue:
		f := c.flags().Lookup(strings.TrimPrefix(flag, "--"))
		if f == nil {
			return nil
		}
		found := c.values(ctx, f, strings.TrimPrefix(prefix, flag+"="))
		for i := range found {
			if found[i] != filesCandidate {
				found[i].text = flag + "=" + found[i].text
			}
		}
		return found
	default:
		return c.flagNames()
	}
	found := c.commandWords(strings.Join(c.words, " "))
	if cmd := c.command(); cmd != nil {
		placeholder := c.argument(cmd)
		if placeholder == "" && len(found) == 0 && prefix == "" && !c.flagsEnded {
			return c.flagNames()
		}
		found = append(found, c.placeholderCandidates(ctx, placeholder, prefix)...)
	}
	return found
}

// command returns the command named by c.words, or nil if they name none yet.
func (c *completer) command() *cli.Command {
	i := slices.IndexFunc(commands(), func(cmd cli.Command) bool { return cmd.Name == strings.Join(c.words, " ") })
	if i < 0 {
		return nil
	}
	return &commands()[i]
}

// flags returns the flags that are valid at this position: the command's flags, if there is a
// command, and the global flags.
func (c *completer) flags() *pflag.FlagSet {
	cmd := c.command()
	if cmd == nil {
		return subcommandFlags(strings.Join(c.words, " "))
	}
	flagSet := cli.NewFlagSet(cmd.Name)
	cmd.Options().AddFlags(flagSet)
	flagSet.AddFlagSet((&cli.GlobalOptions{}).Flags())
	return flagSet
}

func (c *completer) flagNames() (found []candidate) {
	all := (&cli.GlobalOptions{}).Flags()
	if c.command() != nil {
		all = c.flags()
	}
	for _, f := range flaghelp.Visible(all) {
		_, usage := pflag.UnquoteUsage(f)
		found = append(found, candidate{"--" + f.Name, usage})
	}
	return found
}

// commandWords returns the next word of each command that begins with name.
func (c *completer) commandWords(name string) (found []candidate) {
	if len(c.args) > 0 || len(c.words) > 1 {
		return nil
	}
	for _, cmd := range commands() {
		rest := cmd.Name
		if name != "" {
			suffix, hasPrefix := strings.CutPrefix(rest, name+" ")
			if !hasPrefix {
				continue
			}
			rest = suffix
		}
		word, subcommand, hasSubcommand := strings.Cut(rest, " ")
		i := slices.IndexFunc(found, func(f candidate) bool { return f.text == word })
		switch {
		case cmd.Hidden:
		case i < 0 && hasSubcommand:
			found = append(found, candidate{word, subcommand})
		case i < 0:
			found = append(found, candidate{word, cmd.Short})
		case hasSubcommand && !c.isCommand(word):
			found[i].description += ", " + subcommand
		}
	}
	if list := listCommandFor(name); list != nil && len(found) > 0 && !strings.HasSuffix(list.Name, " list") {
		found = append(found, candidate{"list", list.Short})
	}
	return found
}
