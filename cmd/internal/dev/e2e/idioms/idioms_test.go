//go:build e2e

package idioms

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const header = `import os
from pathlib import Path
from coflux import task, workflow
DATA, URL = Path(%q), %q
def effect(text):
    with open(DATA / "effects", "a") as file:
        print(text, file=file)
def is_new(value):
    path = DATA.with_name(f"{DATA.name}-{value}")
    return not path.exists() and path.touch() is None
`

const footer = `
call = task(reuse_process=%s)(work)
@workflow
def main():
    return repr(%s)
if __name__ == "__main__":
    print("result:", *map(repr, call.map(map(int, os.environ["ITEMS"].split()))), sep="\n")
`

// modes are the ways to run the calls of a program on a node.
var modes = []string{"forked", "reused", "batched", "deployed"}

type program struct{ name, source string }

func (p program) directive(name string) string {
	if match := regexp.MustCompile(`(?m)^# ` + name + `: (.*)`).FindStringSubmatch(p.source); match != nil {
		return match[1]
	}
	return ""
}

// module returns the source for one mode, and creates its data directory.
func (p program) module(t *testing.T, root, url, mode string) (source, data string) {
	data = filepath.Join(root, p.name+"_"+mode)
	if err := os.Mkdir(data, 0o755); err != nil {
		t.Fatal(err)
	}
	reuse, calls := "False", "[call(i) for i in range(3)]"
	switch mode {
	case "reused":
		reuse = "3" // the process then exits, and runs its exit handlers
	case "batched":
		calls = "call.map(range(3), chunksize=3)"
	}
	return fmt.Sprintf(header, data, url) + p.source + fmt.Sprintf(footer, reuse, calls), data
}

// readGroups returns the programs by the prefix of their names.
func readGroups(t *testing.T) map[string][]program {
	text, err := os.ReadFile("testdata/programs.txt")
	if err != nil {
		t.Fatal(err)
	}
	groups := map[string][]program{}
	for _, section := range strings.Split(string(text), "\n-- ")[1:] {
		name, source, _ := strings.Cut(section, " --\n")
		prefix, _, _ := strings.Cut(name, "_")
		groups[prefix] = append(groups[prefix], program{name, source + "\n"})
	}
	return groups
}

// isSkipped reports whether the interpreter lacks a module that the program needs.
func (p program) isSkipped(t *testing.T, python string) bool {
	const check = "import importlib.util, sys; sys.exit(not all(map(importlib.util.find_spec, sys.argv[1:])))"
	needs := strings.Fields(p.directive("needs"))
	if len(needs) == 0 || exec.Command(python, append([]string{"-c", check}, needs...)...).Run() == nil {
		return false
	}
	t.Run(p.name, func(t *testing.T) { t.Skip("COFLUX_TEST_PYTHON lacks one of", needs) })
	return true
}

// outcome is what three calls have returned, printed and written.
type outcome struct{ results, output, data string }

// String reads the files each time, because exit handlers and threads write them after the result.
func (o outcome) String() string {
	text := fmt.Sprintf("results %s\noutput %q\n", o.results, regexp.MustCompile(`(?m)out:.*?(?: {2}|$)`).FindAllString(o.output, -1))
	entries, _ := os.ReadDir(o.data)
	for _, entry := range entries {
		content, _ := os.ReadFile(filepath.Join(o.data, entry.Name()))
		if reader, err := gzip.NewReader(bytes.NewReader(content)); err == nil {
			if content, err = io.ReadAll(reader); err != nil {
				content = []byte(err.Error())
			}
		}
		if len(content) > 0 { // an import creates empty files. Processes may exit in any order
			text += fmt.Sprintf("%s %q\n", entry.Name(), slices.Sorted(strings.Lines(string(content))))
		}
	}
	return text
}

// runWithPython runs the calls as a script. Each element of processes lists the items of one process.
func (p program) runWithPython(t *testing.T, python, root, url string, processes ...string) outcome {
	mode := fmt.Sprint("python", len(processes))
	source, data := p.module(t, root, url, mode)
	sdk, _ := filepath.Abs("../../../../../pyexec/sdk")
	if err := os.WriteFile(data+".py", []byte(source), 0o644); err != nil {
		t.Fatal(err)
	}
	var results []string
	o := outcome{data: data}
	for _, items := range processes {
		cmd := exec.Command(python, data+".py")
		cmd.Dir, cmd.Env = root, append(os.Environ(), "ITEMS="+items, "PYTHONPATH="+sdk)
		out, err := cmd.Output()
		printed, returned, ok := strings.Cut(string(out), "result:\n")
		if err != nil || !ok {
			returned = fmt.Sprint("failed: ", err)
		}
		o.output, results = o.output+printed, append(results, strings.Split(strings.TrimSpace(returned), "\n")...)
	}
	o.results = "[" + strings.Join(results, ", ") + "]"
	return o
}

// TestIdioms compares each program on a node with a new interpreter for each call. Calls that share a
// process may instead behave as they do in one interpreter.
func TestIdioms(t *testing.T) {
	python, root := cmp.Or(e2e.LibrariesPython(), "python3"), t.TempDir()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.URL.Path) }))
	defer server.Close()
	counts := map[string]int{}
	groups := readGroups(t)
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		t.Run(name, func(t *testing.T) {
			testGroup(t, slices.DeleteFunc(groups[name], func(p program) bool { return p.isSkipped(t, python) }), python, root, server.URL, counts)
		})
	}
	t.Logf("outcomes of the programs in %d modes: %v", len(modes), counts)
}

func testGroup(t *testing.T, programs []program, python, root, url string, counts map[string]int) {
	m := e2e.NewMesh(t)
	args, project, dirs := []string{}, map[string]string{}, map[string]string{}
	for _, p := range programs {
		for _, mode := range modes {
			name := p.name + "_" + mode
			source, data := p.module(t, root, url, mode)
			if dirs[name] = data; mode == "deployed" {
				project[name+".py"] = source
			} else {
				m.Write(name+".py", source)
				args = append(args, "--repo", name)
			}
		}
	}
	if e2e.LibrariesPython() != "" {
		args = append(args, "--python", python)
	}
	n := m.Add(args...)
	m.Ready()
	n.ExpectCLI("ready in", "deploy", m.WriteProject("project", project))
	for _, p := range programs {
		fresh := p.runWithPython(t, python, root, url, "0", "1", "2")
		if strings.Contains(fresh.results, "failed:") {
			t.Errorf("%s does not work under python: %s", p.name, fresh)
		}
		shared := p.runWithPython(t, python, root, url, "0 1 2")
		for _, mode := range modes {
			name := p.name + "_" + mode
			run := e2e.SubmitNoWait(n, name+"/main")
			n.CLI("runs", "inspect", "--wait", run)
			got := outcome{results: n.CLI("runs", "result", run).Stdout, data: dirs[name]}
			if strings.HasPrefix(got.results, `"`) {
				got.results = e2e.Decode[string](t, got.results)
			}
			verdict := p.judge(t, mode, fresh, shared, func() outcome {
				got.output = n.CLI("logs", run).Stdout
				return got
			})
			counts[verdict]++
		}
	}
}

// judge waits until the outcome on a node is acceptable, and returns why it is.
func (p program) judge(t *testing.T, mode string, fresh, shared outcome, read func() outcome) (verdict string) {
	problem := e2e.Poll(15*time.Second, func() string {
		got := read()
		switch warning := p.directive("warns"); {
		case got.String() == fresh.String():
			verdict = "equal"
		case got.String() == shared.String() && (mode == "reused" || mode == "batched") && !strings.Contains(shared.results, "failed:"):
			verdict = "equal to one interpreter"
		case warning != "" && regexp.MustCompile(warning).MatchString(got.output):
			verdict = "warned"
		case p.directive("documented") != "":
			verdict = "documented"
		default:
			return fmt.Sprintf("%s, %s, gives\n%sbut python gives\n%sThe log:\n%s", p.name, mode, got, fresh, got.output)
		}
		return ""
	})
	if problem != "" {
		t.Error(problem)
		return "different"
	}
	if page, quote, ok := strings.Cut(p.directive("documented"), ": "); ok {
		if text, _ := os.ReadFile("../../../../../node/docs/" + page); !bytes.Contains(text, []byte(quote)) {
			t.Errorf("%s does not say %q", page, quote)
		}
	}
	return verdict
}
