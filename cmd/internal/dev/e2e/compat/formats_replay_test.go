//go:build e2e

package compat

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// effectCounts returns how many times each effect of ../testdata/formats/code/replay.py has occurred,
// before and after the upgrade.
func (f *format) effectCounts() map[string]int {
	f.T.Helper()
	text, err := os.ReadFile(filepath.Join(f.effectsDir, "effects"))
	if err != nil {
		f.T.Fatal(err)
	}
	counts := map[string]int{}
	for line := range strings.Lines(string(text)) {
		counts[strings.TrimSpace(line)]++
	}
	return counts
}

// expectEffects checks that the effects with a prefix are exactly the given ones, in any order.
func (f *format) expectEffects(prefix string, want ...string) {
	f.T.Helper()
	var got []string
	for effect, count := range f.effectCounts() {
		if name, ok := strings.CutPrefix(effect, prefix); ok {
			got = append(got, slices.Repeat([]string{name}, count)...)
		}
	}
	slices.Sort(got)
	if want = slices.Sorted(slices.Values(want)); !slices.Equal(got, want) {
		f.T.Errorf("the effects that start with %q are %q, want %q", prefix, got, want)
	}
}

// expectRun starts a workflow and compares its result with compact JSON.
func (f *format) expectRun(want, workflow string, args ...string) {
	f.T.Helper()
	f.expectResult(e2e.SubmitNoWait(f.queryNode, append([]string{workflow}, args...)...), want)
}

// ExpectResult waits for a run to finish and compares its result with compact JSON.
func (f *format) expectResult(run, want string) {
	f.T.Helper()
	f.coflux("runs", "inspect", "--wait", run)
	if got := e2e.Compact(f.coflux("runs", "result", run)); got != want {
		f.T.Errorf("run %s returned %s, want %s", run, got, want)
	}
}

// answer responds to a prompt as soon as it is open.
func (f *format) answer(prompt, value string) {
	f.T.Helper()
	f.awaitOutput("inputs list", prompt)
	f.coflux("inputs", "respond", prompt, value)
}

// answerOpenPrompt responds to the only open prompt of a run.
func (f *format) answerOpenPrompt(run string) {
	f.T.Helper()
	prompt := regexp.MustCompile(run + `/i\d+`).FindString(f.coflux("inputs", "list"))
	if prompt == "" {
		f.T.Fatalf("run %s has no open prompt: %s", run, f.coflux("runs", "inspect", run))
	}
	f.coflux("inputs", "respond", prompt, `"yes"`)
}

// checkReplay checks that cached results are reused, and that durable, suspended and repaired runs
// resume without repeating an effect. The gate must be open.
func (f *format) checkReplay() {
	f.T.Helper()
	// The result contains the old call's comment, which is not part of the cache key.
	f.expectResult(e2e.SubmitNoWait(f.queryNode, "replay/cached", "after", "1"), `[[],"before","1 chair in CHF",2,"in a file"]`)
	f.expectResult(e2e.SubmitNoWait(f.queryNode, "replay/cached", "after", "2"), `[[],"before","1 chair in CHF",3,"in a file"]`)
	f.expectOutput(`^3\s*$`, "submit", "--result", "replay/cached_workflow", `{"b": 1, "a": 2}`)

	// If the first prompt were repeated, or the second had a new key, this run would keep waiting.
	f.answer(f.runs["calls"]+"/i2", `"ship"`)
	f.expectResult(f.runs["calls"], `[[],[1,2,3],true,"from the child",5,"ship",4]`)
	f.expectResult(f.runs["batches"], `[8955050,[0,10,20,30,40,50,60,70,80]]`)
	f.expectResult(f.runs["interrupted"], `[5,"abandoned"]`)
	f.answer(f.runs["suspended"]+"/i1", `"go"`)
	f.expectResult(f.runs["suspended"], `["dict","set","dataclass","go"]`)
	f.expectOutput(f.runs["batches"], "runs", "list", "--label", "team=core")

	f.coflux("runs", "repair", f.runs["broken unrepaired"], "--arg", "3=3", "--no-wait")
	f.coflux("runs", "rerun", f.runs["broken alone"], "--no-wait")
	for name, share := range map[string]string{"unrepaired": "28", "argument": "42", "value": "21", "alone": "12"} {
		f.answer(f.runs["broken "+name]+"/i1", `"ok"`)
		f.expectResult(f.runs["broken "+name], "["+share+`,"ok"]`)
	}
	f.expectOutput("by phone", "runs", "inspect", f.runs["broken value"], "-o", "json")

	effects := f.effectCounts()
	// Bytecode, which Cache(code=True) hashes, and the pickle of a Path depend on the Python
	// version.
	if !f.hasSamePython() {
		for _, effect := range []string{"cached code 1", "cached path", "argument path"} {
			delete(effects, effect)
		}
	}
	if f.recordsInputs() {
		delete(effects, "cached code 1")
	}
	// Early releases of Python 3.11, such as Debian 12's, pickle an enum by name instead of by value.
	if captureStdout(formatPython(), "-c", "import http; print(http.HTTPStatus.OK.__reduce_ex__(2)[0] is getattr, end='')") == "True" {
		delete(effects, "cached enum")
		delete(effects, "argument enum")
	}
	for _, effect := range slices.Sorted(maps.Keys(effects)) {
		if effects[effect] > 1 {
			f.T.Errorf("%q occurred %d times", effect, effects[effect])
		}
	}
	for _, effect := range []string{"cached code 2", "ticket 4", "scale 8", "page 4", "divide unrepaired 3"} {
		if effects[effect] == 0 {
			f.T.Errorf("%q did not occur after the upgrade", effect)
		}
	}
}
