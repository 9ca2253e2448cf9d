package main

import (
	"strings"
	"testing"
)

func TestShortHelpFitsOneScreen(t *testing.T) {
	t.Parallel()
	a, stdout, _ := plainApp()
	a.stdoutTTY = true // of 80 columns
	if code := a.main(t.Context(), []string{"--help"}); code != 0 || strings.Count(stdout.String(), "\n") > 40 {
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
