package main

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
)

func TestSimilarCommands(t *testing.T) {
	t.Parallel()
	for input, want := range map[string]string{
		"submti": "submit", "run": "submit", "status": "runs list", "inspect": "runs inspect", "show": "runs inspect", "scheduls": "schedules",
		"runs show": "runs inspect", "runs lst": "runs list", "runs RhT9xQz": "runs inspect RhT9xQz", "secrets remove": "secrets delete", "runs frobnicate": "", "frobnicate": "",
	} {
		if got := similarCommand(strings.Fields(input)); got != want {
			t.Errorf("%s: got %q, want %q", input, got, want)
		}
	}
}

func TestTargetSuggestions(t *testing.T) {
	t.Parallel()
	for input, want := range map[string]string{
		"shop.flows.echo": "did you mean shop.flows/echo? ", "shop.flows:echo": "did you mean shop.flows/echo? ", "shop.py:echo": "did you mean shop/echo? ",
		"echo": "", "shop/": "", "/echo": "", ".echo": "",
	} {
		err := cli.InvalidWorkflowName(input)
		if got, _, _ := strings.Cut(cli.HintFor(err), "'coflux"); got != want {
			t.Errorf("%s: got %q, want %q", input, got, want)
		}
	}
}
