package main

import (
	"slices"
	"strings"
	"testing"
)

// Numbers with a minus are arguments, unless they are the value of a flag.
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
		flags := newFlagSet(cmd.name)
		cmd.options().AddFlags(flags)
		flags.AddFlagSet((&globalOptions{}).flags())
		args, err := cmd.parse(flags, strings.Fields(c.words))
		if err != nil || !slices.Equal(args, strings.Fields(c.args)) || flags.Lookup("priority").Value.String() != c.priority || flags.Lookup("workspace").Value.String() != c.workspace {
			t.Errorf("%s: %q, priority %s, workspace %s, %v", c.words, args, flags.Lookup("priority").Value, flags.Lookup("workspace").Value, err)
		}
	}
}
