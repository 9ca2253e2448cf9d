package contract

import "testing"

func TestExamplesDoNotReplaceFlags(t *testing.T) {
	const help = `
      --on EVENTS   notify on these (default failed)

  coflux alerts create ops \
      --on missed
`
	if got, want := FlagsInHelp(help)["--on"], "value, default failed"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
