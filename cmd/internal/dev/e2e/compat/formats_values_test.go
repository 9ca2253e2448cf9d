//go:build e2e

package compat

import (
	"bytes"
	"cmp"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// formatPython returns the interpreter that writes and opens the stored data.
func formatPython() string { return cmp.Or(e2e.LibrariesPython(), "python3") }

// installedVersion returns the version of a library in LibrariesPython, or "" if it is missing.
func installedVersion(library string) string {
	return captureStdout(e2e.LibrariesPython(), "-c", "import importlib.metadata as m; print(m.version('"+library+"'), end='')")
}

// hasSamePython reports whether the data was written by the Python version that now opens it.
func (f *format) hasSamePython() bool {
	return captureStdout(formatPython(), "-c", "import sys; print(sys.implementation.cache_tag, end='')") == f.runs["python"]
}

// hasSameLibraries reports whether the installed libraries match those that wrote the data, in the
// given number of leading version components.
func (f *format) hasSameLibraries(components int) bool {
	f.T.Helper()
	for _, name := range []string{"numpy", "pandas", "pydantic"} {
		installed := installedVersion(name)
		if installed == "" || f.runs[name] == "" {
			f.T.Fatalf("%s has version %q in COFLUX_TEST_PYTHON, and %q in the data", name, installed, f.runs[name])
		}
		if !slices.Equal(strings.Split(installed, ".")[:components], strings.Split(f.runs[name], ".")[:components]) {
			f.T.Logf("%s was %s and is now %s: some checks are left to TestFormatsWithFreshData", name, f.runs[name], installed)
			return false
		}
	}
	return true
}

// checkValues checks the values of objects.py and science.py in ../testdata/formats/code.
func (f *format) checkValues() {
	f.T.Helper()
	kinds := []string{"dataclass", "slots", "namedtuple", "nested", "collection"}
	f.checkCachedResults("objects", kinds)
	f.checkKeys("objects", kinds)
	if f.hasSamePython() { // Cache(code=True) hashes bytecode
		f.expectRun("109", "objects/code", "100")
		f.expectRun("209", "objects/code", "200")
		effects := []string{"100", "200"}
		hasHashedLine := f.number <= 8 && f.runs["python"] >= "cpython-314" // the line of the dataclass
		if hasHashedLine || f.recordsInputs() {
			effects = []string{"100", "100", "200"}
		}
		f.expectEffects("objects code ", effects...)
	}

	// The pickles of a library load within its major version, but any release may change their
	// bytes, and so the keys.
	kinds = []string{"array", "fortran", "large", "frame", "model"}
	if e2e.LibrariesPython() != "" && f.hasSameLibraries(1) {
		if !f.recordsInputs() { // with a pydantic model, they depend on what the import has read
			f.checkCachedResults("science", kinds)
		}
		if f.hasSameLibraries(3) && f.hasSamePython() {
			f.checkKeys("science", kinds)
		}
	}
}

// checkCachedResults checks that a module's samples come from the cache with their values and
// types.
func (f *format) checkCachedResults(module string, kinds []string) {
	f.T.Helper()
	f.expectRun("[]", module+"/results")
	f.expectEffects(module+" result ", kinds...)
}

// checkKeys checks that a module's samples, as arguments, still match their cache entries and the
// recorded calls of a strict run.
func (f *format) checkKeys(module string, kinds []string) {
	f.T.Helper()
	f.expectRun("null", module+"/arguments")
	f.expectEffects(module+" argument ", kinds...)
	f.answerOpenPrompt(f.runs[module])
	f.expectResult(f.runs[module], "[]")
	f.expectEffects(module+" call ", kinds...)
}

// checkSentCode checks that a workflow of ../testdata/formats/code/notebook.py resumes from its stored
// code, and that the script runs with this build's package. Its cache starts empty.
func (f *format) checkSentCode() {
	f.T.Helper()
	if f.runs["notebook"] == "" || !f.hasSamePython() {
		f.T.Log("the data has no sent code for this Python version")
		return
	}
	f.answerOpenPrompt(f.runs["notebook"])
	f.expectResult(f.runs["notebook"], "[true,18]")
	f.expectEffects("notebook deepen ", "1", "2")
	if e2e.LibrariesPython() == "" {
		return
	}
	source, err := os.ReadFile(e2e.Testdata("formats", "code", "notebook.py"))
	if err != nil {
		f.T.Fatal(err)
	}
	for depth, want := range map[string]string{"1": "True 3\n", "2": "True 6\n"} {
		script := exec.CommandContext(f.T.Context(), e2e.LibrariesPython(), "-B", "-", depth)
		script.Dir, script.Stdin = f.T.TempDir(), bytes.NewReader(source)
		script.Env = append(e2e.Environment(), "COFLUX_HOST="+f.queryNode.Host(), "PYTHONPATH="+programs{source: e2e.Source()}.sdk())
		if out, err := script.CombinedOutput(); err != nil || !strings.HasSuffix(string(out), want) {
			f.T.Errorf("notebook.py %s: %v, want %s%s", depth, err, want, out)
		}
	}
	f.expectEffects("notebook cached ", "1", "1", "2")
}
