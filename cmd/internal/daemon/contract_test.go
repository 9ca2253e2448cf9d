package daemon

import (
	"os"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/contract"
)

// Every subcommand and flag of the previous release still exists, with the same default.
func TestContractNode(t *testing.T) {
	t.Parallel()
	var settings []*pflag.FlagSet
	for _, g := range newSettings().groups {
		settings = append(settings, g.flags)
	}
	noEnv := func(string) (string, bool) { return "", false }
	flags := map[string][]*pflag.FlagSet{
		"":              settings,
		"check-upgrade": settings,
		"init":          {newInitOptions().flags},
		"recover":       {newRecoverOptions(noEnv).flags},
		"admin-token":   {newAdminTokenOptions(noEnv).flags},
	}
	err := contract.Check(os.DirFS("../../.."), "node", func(name string) (contract.Properties, bool) {
		_, command, _ := strings.Cut(name, " ")
		return contract.Flags(flags[command]...), command == "" || commands[command] != nil
	})
	if err != nil {
		t.Error(err)
	}
}
