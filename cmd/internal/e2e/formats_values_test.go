package e2e

import (
	"bytes"
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// librariesPython returns an interpreter with NumPy, pandas, pydantic and cloudpickle, or "" if the
// tests were not given one.
func librariesPython() string { return os.Getenv("COFLUX_TEST_PYTHON") }

// formatPython returns the interpreter that writes and opens the stored data.
func formatPython() string { return cmp.Or(librariesPython(), "python3") }

// installedVersion returns the version of a library in librariesPython, or "" if it is missing.
func installedVersion(library string) string {
	return captureStdout(librariesPython(), "-c", "import importlib.metadata as m; print(m.version('"+library+"'), end='')")
}

// hasSamePython reports whether the data was written by the Python version that now opens it.
func (f *format) hasSamePython() bool {
	return captureStdout(formatPython(), "-c", "import sys; print(sys.implementation.cache_tag, end='')") == f.runs["python"]
}

// hasSameLibraries reports whether the installed libraries match those that wrote the data, in the
// given number of leading version components.
func (f *format) hasSameLibraries(components int) bool {
	f.t.Helper()
	for _, name := range []string{"numpy", "pandas", "pydantic"} {
		installed := installedVersion(name)
		if installed == "" || f.runs[name] == "" {
			f.t.Fatalf("%s has version %q in COFLUX_TEST_PYTHON, and %q in the data", name, installed, f.runs[name])
		}
		if !slices.Equal(strings.Split(installed, ".")[:components], strings.Split(f.runs[name], ".")[:components]) {
			f.t.Logf("%s was %s and is now %s: some checks are left to TestFormatsWithFreshData", name, f.runs[name], installed)
			return false
		}
	}
	return true
}

// checkValues checks the values of objects.py and science.py in testdata/formats/code.
func (f *format) checkValues() {
	f.t.Helper()
	kinds := []string{"dataclass", "slots", "namedtuple", "nested", "collection"}
	f.checkCachedResults("objects", kinds)
	f.checkKeys("objects", kinds)
	if f.hasSamePython() { // Cache(code=True) hashes bytecode
		f.expectRun("109", "objects/code", "100")
		f.expectRun("209", "objects/code", "200")
		f.expectEffects("objects code ", "100", "200")
	}

	// The pickles of a library load within its major version, but any release may change their
	// bytes, and so the keys.
	kinds = []string{"array", "fortran", "large", "frame", "model"}
	if librariesPython() != "" && f.hasSameLibraries(1) {
		f.checkCachedResults("science", kinds)
		if f.hasSameLibraries(3) && f.hasSamePython() {
			f.checkKeys("science", kinds)
		}
	}
}

// checkCachedResults checks that a module's samples come from the cache with their values and
// types.
func (f *format) checkCachedResults(module string, kinds []string) {
	f.t.Helper()
	f.expectRun("[]", module+"/results")
	f.expectEffects(module+" result ", kinds...)
}

// checkKeys checks that a module's samples, as arguments, still match their cache entries and the
// recorded calls of a strict run.
func (f *format) checkKeys(module string, kinds []string) {
	f.t.Helper()
	f.expectRun("null", module+"/arguments")
	f.expectEffects(module+" argument ", kinds...)
	f.answerOpenPrompt(f.runs[module])
	f.expectResult(f.runs[module], "[]")
	f.expectEffects(module+" call ", kinds...)
}

// checkSentCode checks that a workflow of testdata/formats/code/notebook.py resumes from its stored
// code, and that the script finds its cached result when it runs with this build's package.
func (f *format) checkSentCode() {
	f.t.Helper()
	if f.runs["notebook"] == "" || !f.hasSamePython() {
		f.t.Log("the data has no sent code for this Python version")
		return
	}
	f.answerOpenPrompt(f.runs["notebook"])
	f.expectResult(f.runs["notebook"], "[true,18]")
	f.expectEffects("notebook deepen ", "1", "2")
	if librariesPython() == "" {
		return
	}
	source, err := os.ReadFile(filepath.Join("testdata", "formats", "code", "notebook.py"))
	if err != nil {
		f.t.Fatal(err)
	}
	for depth, want := range map[string]string{"1": "True 3\n", "2": "True 6\n"} {
		script := exec.CommandContext(f.t.Context(), librariesPython(), "-B", "-", depth)
		script.Dir, script.Stdin = f.t.TempDir(), bytes.NewReader(source)
		script.Env = append(environment(), "COFLUX_HOST="+f.queryNode.host(), "PYTHONPATH="+programs{source: repository(f.t)}.sdk())
		if out, err := script.CombinedOutput(); err != nil || !strings.HasSuffix(string(out), want) {
			f.t.Errorf("notebook.py %s: %v, want %s%s", depth, err, want, out)
		}
	}
	if installedVersion("cloudpickle") == f.runs["cloudpickle"] { // its source is part of the key
		f.expectEffects("notebook cached ", "1", "2")
	}
}
