//go:build e2e

package compat

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// This file checks the workflows of ../testdata/formats/code/bulk.py.

// checkParts checks that values with parts download as complete pickles and come from the cache,
// and that a strict run matches and loads those of its recorded calls.
func (f *format) checkParts() {
	f.T.Helper()
	const load = `import bulk, pickle, sys; m = pickle.load(open(sys.argv[1], "rb")); print(m.name, m.weights == bulk.WEIGHTS)`
	for _, storage := range []string{"archived", "live"} {
		for _, run := range []string{f.runs[storage+" parts"], e2e.SubmitNoWait(f.queryNode, "bulk/export", storage)} {
			f.coflux("runs", "inspect", "--wait", run)
			result := f.coflux("runs", "result", run, "-o", "json")
			key := regexp.MustCompile(`"joinedKey":\s*"([^"]+)"`).FindStringSubmatch(result)
			if key == nil {
				f.T.Fatalf("the result of run %s has no parts: %s", run, result)
			}
			file := filepath.Join(f.T.TempDir(), "model.pickle")
			f.Must(os.WriteFile(file, []byte(f.queryNode.CLI("blobs", "get", key[1]).Stdout), 0o600))
			if got, want := f.python("-c", load, file), storage+" True\n"; got != want {
				f.T.Errorf("the result of run %s loads as %q, want %q", run, got, want)
			}
		}
	}
	f.answerOpenPrompt(f.runs["parts"])
	f.expectResult(f.runs["parts"], "[true,true]")
	f.expectEffects("parts ", "built archived", "built live", "built tuned", "fitted before", "fitted after")
}

// checkExpiredValues checks that a run without its large values keeps its logs and small values,
// that it cannot be rerun, and that its cached result is a miss.
func (f *format) checkExpiredValues() {
	f.T.Helper()
	run := f.runs["expired"]
	f.expectOutput(`bulk/expiring +values 1s`, "history")
	f.expectOutput("large values expired", "runs", "inspect", run)
	f.queryNode.ExpectFailure("expired", "runs", "result", run)
	f.queryNode.ExpectFailure("expired", "runs", "rerun", run)
	f.expectOutput(`^80000\s*$`, "runs", "result", run+":3")
	f.expectOutput("measured 80000", "logs", run)
	f.expectEffects("rendered ", "page")
	f.expectRun(`"`+strings.Repeat("page", 20_000)+`"`, "bulk/expiring", "page")
	f.expectEffects("rendered ", "page", "page")
}
