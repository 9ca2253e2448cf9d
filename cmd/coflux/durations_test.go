package main

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
)

func TestDurationFlagsAcceptDays(t *testing.T) {
	t.Parallel()
	for _, cmd := range commands() {
		flags := cli.NewFlagSet("")
		cmd.Options().AddFlags(flags)
		flags.AddFlagSet((&cli.GlobalOptions{}).Flags())
		flags.VisitAll(func(f *pflag.Flag) {
			if strings.HasPrefix(f.Value.Type(), "string") || f.Value.Set("24h") != nil {
				return
			}
			want := f.Value.String()
			if err := f.Value.Set("1d"); err != nil || f.Value.String() != want {
				t.Errorf("%s --%s 1d is %s (%v): define it with human.DurationVar", cmd.Name, f.Name, f.Value, err)
			}
		})
	}
}
