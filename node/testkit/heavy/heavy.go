// Package heavy keeps expensive tests out of a plain go test ./..., but not out of .ci/run.
package heavy

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"
)

// Skip skips a test that starts many processes or takes seconds of CPU time, unless -run, -update,
// COFLUX_HEAVY or COFLUX_SLOW is set. A helper that many tests share names the smoke tests among
// them, which always run.
func Skip(t testing.TB, smokeTests ...string) {
	t.Helper()
	_, isBenchmark := t.(*testing.B)
	name, _, _ := strings.Cut(t.Name(), "/")
	requested := os.Getenv("COFLUX_HEAVY") != "" || os.Getenv("COFLUX_SLOW") != ""
	flag.Visit(func(f *flag.Flag) { requested = requested || f.Name == "test.run" || f.Name == "update" })
	if !requested && !isBenchmark && !slices.Contains(smokeTests, name) {
		t.Skip("heavy: select it with -run, or set COFLUX_HEAVY=1")
	}
}
