package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
)

// Within a command group, a given flag takes a value either in every command or in none, so that
// the flag may appear between the command words.
func TestFlagValuesAreConsistent(t *testing.T) {
	t.Parallel()
	noOptDefaults := map[string]string{}
	for _, c := range commands() {
		commandFlags := cli.NewFlagSet(c.Name)
		c.Options().AddFlags(commandFlags)
		commandFlags.VisitAll(func(f *pflag.Flag) {
			word, _, _ := strings.Cut(c.Name, " ")
			for _, name := range []string{"--" + f.Name, "-" + f.Shorthand} {
				if other, seen := noOptDefaults[word+name]; seen && name != "-" && other != f.NoOptDefVal {
					t.Errorf("flag %s of command %s takes a different kind of value than in other commands", name, c.Name)
				}
				noOptDefaults[word+name] = f.NoOptDefVal
			}
		})
	}
}

func TestCommandWords(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ args, words, rest []string }{
		{[]string{"manifests", "--adapter", "python3,-m,x", "discover", "flows"}, []string{"manifests", "discover"}, []string{"--adapter", "python3,-m,x", "flows"}},
		{[]string{"--adapter=x", "-o", "json", "manifests", "discover", "m"}, []string{"manifests", "discover"}, []string{"--adapter=x", "-o", "json", "m"}},
		{[]string{"--log-level", "debug", "worker", "m"}, []string{"worker"}, []string{"--log-level", "debug", "m"}},
		{[]string{"inputs", "--run", "R1", "list"}, []string{"inputs", "list"}, []string{"--run", "R1"}},
		{[]string{"nodes", "-o", "json"}, []string{"nodes"}, []string{"-o", "json"}},
		{[]string{"submit", "m/t", "--", "-5"}, []string{"submit"}, []string{"m/t", "--", "-5"}},
		{[]string{"-o", "json"}, nil, []string{"-o", "json"}},
	} {
		words, rest, err := commandWords(c.args)
		if err != nil || !slices.Equal(words, c.words) || !slices.Equal(rest, c.rest) {
			t.Errorf("%q: %q, %q, %v", c.args, words, rest, err)
		}
	}
}

// Negative numbers are arguments, unless they are the value of a flag.
func TestNegativeNumbersAreArguments(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ words, args, priority, workspace string }{
		{"m/t Joe -5", "m/t Joe -5", "0", "default"},
		{"m/t -.5 --no-wait -1e3 -2026-12-24", "m/t -.5 -1e3 -2026-12-24", "0", "default"},
		{"--priority -5 m/t -5", "m/t -5", "-5", "default"},
		{"--priority=-5 m/t -w -7", "m/t", "-5", "-7"},
		{"m/t -wteam -7", "m/t -7", "0", "team"},
		{"m/t -- -5 -x", "m/t -5 -x", "0", "default"},
	} {
		cmd := findCommand([]string{"submit"}, nil)
		flags := cli.NewFlagSet(cmd.Name)
		cmd.Options().AddFlags(flags)
		flags.AddFlagSet((&cli.GlobalOptions{}).Flags())
		args, err := cmd.Parse(flags, strings.Fields(c.words))
		if err != nil || !slices.Equal(args, strings.Fields(c.args)) || flags.Lookup("priority").Value.String() != c.priority || flags.Lookup("workspace").Value.String() != c.workspace {
			t.Errorf("%s: %q, priority %s, workspace %s, %v", c.words, args, flags.Lookup("priority").Value, flags.Lookup("workspace").Value, err)
		}
	}
}
