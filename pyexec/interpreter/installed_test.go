package interpreter

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/project"
)

func writeProgram(t *testing.T, file, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(text), 0o755)); err != nil {
		t.Fatal(err)
	}
}

func TestInventory(t *testing.T) {
	home := t.TempDir()
	for name, value := range map[string]string{"HOME": home, "PATH": home + "/shims:" + home + "/bin", "XDG_DATA_HOME": "", "PYENV_ROOT": "", "UV_PYTHON_INSTALL_DIR": ""} {
		t.Setenv(name, value)
	}
	install := func(file, version, properties string) {
		writeProgram(t, filepath.Join(home, file), fmt.Sprintf("#!/bin/sh\necho >>%s/runs\necho '{\"executable\": \"ours\", \"version\": [%s], %s}'", home, version, properties))
	}
	install(".local/share/uv/python/cpython-3.11.9-linux-x86_64-gnu/bin/python3.11", "3, 11, 9", `"cpython": true`)
	install(".local/share/uv/python/pypy-3.10.1-linux-x86_64-gnu/bin/python3.10", "3, 10, 1", `"cpython": false`)
	install(".pyenv/versions/3.14.0t/bin/python3.14t", "3, 14, 0", `"cpython": true, "free_threaded": true`)
	install(".pyenv/versions/3.9.1/bin/python3.9", "3, 9, 1", `"cpython": true`)
	install("shims/python3.12", "3, 12, 0", `"cpython": true`)
	writeProgram(t, filepath.Join(home, "bin/python3.15"), "#!/bin/sh\nexit 1")
	inventory := NewInventory(Probe{Executable: "ours", Version: []int{3, 12, 5}}, exec.CommandContext)
	expect := func(want string, wantRuns int) {
		t.Helper()
		var versions []string
		for _, p := range slices.DeleteFunc(slices.Clone(inventory.Scan()), func(p Probe) bool { return p.Executable != "ours" }) {
			versions = append(versions, p.Release())
		}
		runs, _ := os.ReadFile(filepath.Join(home, "runs"))
		if got := strings.Join(versions, " "); got != want || len(runs) != wantRuns {
			t.Errorf("found %s after %d runs, want %s after %d", got, len(runs), want, wantRuns)
		}
	}
	expect("3.12.5 3.14.0 3.11.9", 3)
	install("bin/python3.13", "3, 13, 2", `"cpython": true`)
	expect("3.12.5 3.14.0 3.13.2 3.11.9", 4)
}

func TestCommandsRunWithoutAnEnvironment(t *testing.T) {
	python, _, err := Choose(exec.CommandContext, "python3", nil)
	if err != nil {
		t.Fatal(err)
	}
	code, bin := filepath.Join(t.TempDir(), "Ann's code"), filepath.Join(t.TempDir(), "bin")
	writeProgram(t, filepath.Join(code, project.LayoutFile), `{"commands": {"ledger-export": "ledger:App.main [fast]", "../outside": "ledger:App.main"}}`)
	writeProgram(t, filepath.Join(code, "ledger.py"), "import os, sys\nclass App:\n    def main():\n        print(os.path.basename(sys.argv[0]), sys.argv[1:])\n        return 3\n")
	if hasAny, err := WriteCommands(bin, python.Executable, []string{code}); !hasAny || err != nil {
		t.Fatal(hasAny, err)
	}
	cmd := exec.Command(filepath.Join(bin, "ledger-export"), "a b", "$HOME")
	cmd.Env = []string{}
	if out, _ := cmd.CombinedOutput(); string(out) != "ledger-export ['a b', '$HOME']\n" || cmd.ProcessState.ExitCode() != 3 {
		t.Errorf("status %d: %s", cmd.ProcessState.ExitCode(), out)
	}
	if exists(filepath.Join(bin, "../outside")) {
		t.Error("a command was written outside the directory")
	}
}
