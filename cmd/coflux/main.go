// Command coflux is the command-line client for a mesh of nodes. It can also start a mesh on this
// machine.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/pflag"
	xterm "golang.org/x/term"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/flaghint"
	"github.com/coflux-mesh/coflux/cmd/internal/output"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
)

func main() {
	if supervisorMain() {
		return
	}
	os.Exit(Main())
}

// Main runs the command line of this process and returns its exit status.
func Main() int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	// A second signal kills the process.
	context.AfterFunc(ctx, stop)
	a := &app{
		stdin: os.Stdin, stdout: os.Stdout, stderr: os.Stderr, env: os.LookupEnv, now: time.Now,
		stdoutTTY: xterm.IsTerminal(int(os.Stdout.Fd())), stderrTTY: xterm.IsTerminal(int(os.Stderr.Fd())),
		size: func() (int, int) {
			for _, f := range []*os.File{os.Stdout, os.Stderr} {
				if w, h, err := xterm.GetSize(int(f.Fd())); err == nil && w > 0 && h > 0 {
					return w, h
				}
			}
			return 80, 24
		},
	}
	if xterm.IsTerminal(int(os.Stdin.Fd())) {
		a.password = readPassword
		if a.stdoutTTY {
			a.readLine = readLine
		}
	}
	status := a.main(ctx, os.Args[1:])
	if warning := interpreter.RepairHint(); warning != "" && !slices.Contains(os.Args, "__complete") {
		fmt.Fprintln(os.Stderr, "warning:", warning)
	}
	return status
}

// main runs one command line.
func (a *app) main(ctx context.Context, args []string) int {
	stdout := output.Stdout(a.stdout)
	a.stdout, a.interrupted = stdout, ctx.Done()
	err := a.dispatch(ctx, args, stdout)
	a.refreshNodeURLs(ctx)
	err = a.withOutputError(err, stdout.Err())
	if err != nil && (!errors.Is(err, errQuiet) || a.operation.Status().Unknown) && !errors.As(err, new(*exitError)) {
		a.printError(err)
	}
	return exitStatus(err)
}

// dispatch finds the command in args and runs it. Flags may appear before, between and after the
// command's words.
func (a *app) dispatch(ctx context.Context, args []string, stdout *output.Writer) error {
	globals := a.opts.flags()
	words, rest, err := commandWords(args)
	if err != nil {
		return err
	}
	if len(words) == 0 {
		if err := globals.Parse(rest); err != nil {
			return &usageError{nil, err.Error()}
		}
		if a.opts.version {
			return printVersion(ctx, a, nil)
		}
		if a.opts.help {
			a.printShortHelp()
		} else {
			a.printOverview()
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
		a.printGroup(words[0])
		return nil
	case cmd == nil:
		return unknownCommand(words)
	}
	flags := newFlagSet(cmd.name)
	opts := cmd.options()
	opts.AddFlags(flags)
	flags.AddFlagSet(globals)
	if cmd.rawArgs {
		return opts.run(ctx, a, rest)
	}
	args, err = cmd.parse(flags, rest)
	if err != nil {
		return err
	}
	flags.Visit(func(f *pflag.Flag) {
		if warning := flaghint.DeprecationWarning(f); warning != "" {
			a.logf("%s", warning)
		}
	})
	if a.opts.version {
		return printVersion(ctx, a, nil)
	}
	if a.opts.help && noun != "" {
		a.printGroup(noun)
		return nil
	}
	if a.opts.help {
		a.printHelp(cmd)
		return nil
	}
	if err := cmd.checkArgs(len(args)); err != nil {
		return err
	}
	if err := a.resolve(globals); err != nil && !(cmd.offline && errors.As(err, new(settingsError))) {
		return err
	}
	if ctx, err = a.beginOperation(ctx); err != nil {
		return err
	}
	a.downgradePrompt = a.newDowngradePrompt(flags)
	// Other commands continue without their output, so that they leave no change half done.
	if follow, _ := flags.GetBool("follow"); follow {
		ctx, stdout.OnError = context.WithCancelCause(ctx)
	}
	if err := opts.run(ctx, a, args); err != nil {
		return a.addNameSuggestion(ctx, cmd, args, err)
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
			return nil, nil, &usageError{nil, flaghint.Explain(flagSet, err).Error()}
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
	all := (&globalOptions{}).flags()
	all.SetInterspersed(false)
	for _, c := range commands() {
		if !strings.HasPrefix(c.name, word) {
			continue
		}
		cmdFlags := newFlagSet(c.name)
		c.options().AddFlags(cmdFlags)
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

func newFlagSet(name string) *pflag.FlagSet {
	f := pflag.NewFlagSet(name, pflag.ContinueOnError)
	f.SetOutput(io.Discard)
	f.Usage = func() {}
	f.SortFlags = false
	return f
}

func unknownCommand(words []string) error {
	name := strings.Join(words, " ")
	hint := "'coflux help all' lists the commands"
	if suggestion := similarCommand(words); suggestion != "" {
		hint = fmt.Sprintf("did you mean 'coflux %s'? %s", suggestion, hint)
	}
	return clierr.WithHint(fmt.Errorf("unknown command %q", name), hint)
}
