package main

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
)

func TestShortHelpFitsOneScreen(t *testing.T) {
	t.Parallel()
	a, stdout, _ := clitest.PlainApp()
	a.StdoutTTY = true // of 80 columns
	if code := execute(t.Context(), a, []string{"--help"}); code != 0 || strings.Count(stdout.String(), "\n") > 40 {
		t.Errorf("status %d:\n%s", code, stdout)
	}
	for _, section := range commonCommands {
		for _, c := range section.commands {
			if lookupCommand(c[0]) == nil {
				t.Errorf("the help lists %q, which is not a command", c[0])
			}
		}
	}
}
