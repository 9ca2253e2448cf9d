package main

import (
	"os"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/dev/contract"
)

// Every command and flag of the previous release still exists, with the same default.
func TestContractCommands(t *testing.T) {
	t.Parallel()
	err := contract.Check(os.DirFS("../.."), "commands", func(name string) (contract.Properties, bool) {
		commandFlags := cli.NewFlagSet("")
		if words := strings.Fields(name)[1:]; len(words) > 0 {
			var rest []string
			cmd := findCommand(words, &rest)
			if cmd == nil || len(rest) > 0 {
				return nil, false
			}
			cmd.Options().AddFlags(commandFlags)
		}
		return contract.Flags((&cli.GlobalOptions{}).Flags(), commandFlags), true
	})
	if err != nil {
		t.Error(err)
	}
}
