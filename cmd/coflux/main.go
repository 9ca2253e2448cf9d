// Command coflux is the command-line client for a mesh of nodes. It can also start a mesh on this
// machine. Under the name coflux-node, it runs a node.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/pflag"
	xterm "golang.org/x/term"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/flaghint"
	"github.com/coflux-mesh/coflux/cmd/internal/output"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
)

func main() {
	if supervisorMain() {
		return
	}
	nodeMain()
	os.Exit(Main())
}

// Main runs the command line of this process and returns its exit status.
func Main() int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	// A second signal kills the process.
	context.AfterFunc(ctx, stop)
	a := &cli.App{
		Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Env: os.LookupEnv, Now: time.Now,
		StdoutTTY: xterm.IsTerminal(int(os.Stdout.Fd())), StderrTTY: xterm.IsTerminal(int(os.Stderr.Fd())),
		Size: func() (int, int) {
			for _, f := range []*os.File{os.Stdout, os.Stderr} {
				if w, h, err := xterm.GetSize(int(f.Fd())); err == nil && w > 0 && h > 0 {
					return w, h
				}
			}
			return 80, 24
		},
	}
	if xterm.IsTerminal(int(os.Stdin.Fd())) {
		a.Password = cli.ReadPassword
		if a.StdoutTTY {
			a.ReadLine = cli.ReadLine
		}
	}
	status := execute(ctx, a, os.Args[1:])
	if warning := interpreter.RepairHint(); warning != "" && !slices.Contains(os.Args, "__complete") {
		fmt.Fprintln(os.Stderr, "warning:", warning)
	}
	return status
}

// execute runs one command line.
func execute(ctx context.Context, a *cli.App, args []string) int {
	stdout := output.Stdout(a.Stdout)
	a.Stdout, a.Interrupted = stdout, ctx.Done()
	a.IsCommand = func(name string) bool { return findCommand([]string{name}, nil) != nil }
	err := dispatch(ctx, a, args, stdout)
	a.RefreshNodeURLs(ctx)
	err = a.WithOutputError(err, stdout.Err())
	if err != nil && (!errors.Is(err, cli.ErrQuiet) || a.Operation.Status().Unknown) && !errors.As(err, new(*cli.ExitError)) {
		a.PrintError(err)
	}
	return cli.ExitStatus(err)
}

// dispatch finds the command in args and runs it. Flags may appear before, between and after the
// command's words.
func dispatch(ctx context.Context, a *cli.App, args []string, stdout *output.Writer) error {
	globals := a.Opts.Flags()
	words, rest, err := commandWords(args)
	if err != nil {
		return err
	}
	if len(words) == 0 {
		if err := globals.Parse(rest); err != nil {
			return &cli.UsageError{Cmd: nil, Msg: err.Error()}
		}
		if a.Opts.Version {
			return printVersion(ctx, a, nil)
		}
		if a.Opts.Help {
			printShortHelp(a)
		} else {
			printOverview(a)
		}
		return nil
	}
	cmd := findCommand(words, &rest)
	noun := ""
	if cmd == nil && len(words) == 1 {
		noun, cmd = words[0], listCommandFor(words[0])
	}
	switch {
	case cmd == nil && len(words) == 1 && isGroup(words[0]):
		printGroup(a, words[0])
		return nil
	case cmd == nil:
		return unknownCommand(words)
	}
	flags := cli.NewFlagSet(cmd.Name)
	opts := cmd.Options()
	opts.AddFlags(flags)
	flags.AddFlagSet(globals)
	if cmd.RawArgs {
		return opts.Run(ctx, a, rest)
	}
	args, err = cmd.Parse(flags, rest)
	if err != nil {
		return err
	}
	flaghint.TrimLists(flags)
	if a.Opts.Version {
		return printVersion(ctx, a, nil)
	}
	if a.Opts.Help && noun != "" {
		printGroup(a, noun)
		return nil
	}
	if a.Opts.Help {
		printHelp(a, cmd)
		return nil
	}
	if err := cmd.CheckArgs(len(args)); err != nil {
		return err
	}
	if err := a.Resolve(globals); err != nil && !(cmd.Offline && errors.As(err, new(cli.SettingsError))) {
		return err
	}
	if ctx, err = a.BeginOperation(ctx); err != nil {
		return err
	}
	a.DowngradePrompt = a.NewDowngradePrompt(flags)
	// Other commands continue without their output, so that they leave no change half done.
	if follow, _ := flags.GetBool("follow"); follow {
		ctx, stdout.OnError = context.WithCancelCause(ctx)
	}
	if err := opts.Run(ctx, a, args); err != nil {
		return addNameSuggestion(ctx, a, cmd, args, err)
	}
	return nil
}

// commandWords extracts up to two words that name a command from args. Flags that precede them are
// prepended to rest.
func commandWords(args []string) (words, rest []string, err error) {
	var flags []string
	rest = args
	for len(words) == 0 || len(words) == 1 && isGroup(words[0]) {
		flagSet := subcommandFlags(strings.Join(words, " "))
		if err := flagSet.Parse(rest); err != nil {
			if len(words) == 1 && findCommand(words, &rest) != nil {
				break // the command reports the error
			}
			return nil, nil, &cli.UsageError{Cmd: nil, Msg: flaghint.Explain(flagSet, err).Error()}
		}
		remaining := flagSet.Args()
		flags = append(flags, rest[:len(rest)-len(remaining)]...)
		if rest = remaining; len(rest) == 0 {
			break
		}
		words, rest = append(words, rest[0]), rest[1:]
	}
	return words, append(flags, rest...), nil
}

// subcommandFlags returns the global flags and the flags of all commands that begin with word. They
// are needed to distinguish flags and their values from the next command word.
func subcommandFlags(word string) *pflag.FlagSet {
	all := (&cli.GlobalOptions{}).Flags()
	all.SetInterspersed(false)
	for _, c := range commands() {
		if !strings.HasPrefix(c.Name, word) {
			continue
		}
		cmdFlags := cli.NewFlagSet(c.Name)
		c.Options().AddFlags(cmdFlags)
		cmdFlags.VisitAll(func(f *pflag.Flag) {
			if all.Lookup(f.Name) != nil {
				return
			}
			if f.Shorthand != "" && all.ShorthandLookup(f.Shorthand) != nil {
				f.Shorthand = ""
			}
			all.AddFlag(f)
		})
	}
	return all
}

func unknownCommand(words []string) error {
	name := strings.Join(words, " ")
	hint := "'coflux help all' lists the commands"
	if suggestion := similarCommand(words); suggestion != "" {
		hint = fmt.Sprintf("did you mean 'coflux %s'? %s", suggestion, hint)
	}
	return clierr.WithHint(fmt.Errorf("unknown command %q", name), hint)
}
