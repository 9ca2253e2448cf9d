package main

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func TestDurationFlagsAcceptDays(t *testing.T) {
	t.Parallel()
	for _, cmd := range commands() {
		flags := newFlagSet("")
		cmd.options().AddFlags(flags)
		flags.AddFlagSet((&globalOptions{}).flags())
		flags.VisitAll(func(f *pflag.Flag) {
			if strings.HasPrefix(f.Value.Type(), "string") || f.Value.Set("24h") != nil {
				return
			}
			want := f.Value.String()
			if err := f.Value.Set("1d"); err != nil || f.Value.String() != want {
				t.Errorf("%s --%s 1d is %s (%v): define it with human.DurationVar", cmd.name, f.Name, f.Value, err)
			}
		})
	}
}
