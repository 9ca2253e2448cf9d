package interpreter

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// fakePython writes an interpreter that responds to the probe with text.
func fakePython(t *testing.T, dir, text string) string {
	t.Helper()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "python")
	writeExecutable(t, file, "#!/bin/sh\necho '"+text+"'\n")
	return file
}

// writeExecutable writes an executable that can be run immediately. It holds ForkLock, because a
// process forked by another test during the write would keep the file open for writing, which would
// prevent running it.
func writeExecutable(t *testing.T, file, text string) {
	t.Helper()
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	if err := os.WriteFile(file, []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, file, text string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestWrongInterpreter(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	private := filepath.Join(dir, "private")
	writeExecutable(t, private, "#!/bin/sh\necho 'user nobody cannot run it: permission denied' >&2\nexit 126\n")
	for python, want := range map[string]string{
		private: "it failed to run: user nobody cannot run it",
		fakePython(t, filepath.Join(dir, "old"), `{"executable": "/x", "version": [3, 9, 18], "coflux": null}`): "is Python 3.9.18; Python 3.10 or later is required",
		fakePython(t, filepath.Join(dir, "not-python"), "hello"):                                                "does not appear to be a Python",
	} {
		if _, _, err := Choose(exec.CommandContext, python, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", python, err)
		}
	}
}

// The choice depends on the process's environment and directory, so this test and its cases are not
// parallel.
func TestChoose(t *testing.T) {
	probeOutput := func(name, version string) string {
		return `{"executable": "/` + name + `/python", "version": ` + version + `, "coflux": null}`
	}
	supportedProbe := func(name string) string { return probeOutput(name, "[3, 12, 1]") }
	// fakeTool writes a program that prints a line to stdout, or prints it to stderr and fails.
	fakeTool := func(dir, name, line string, status string) {
		t.Helper()
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		text := "#!/bin/sh\nif [ " + status + " = 0 ]; then echo '" + line + "'; else echo '" + line + "' >&2; fi\nexit " + status + "\n"
		writeExecutable(t, filepath.Join(dir, name), text)
	}
	for _, c := range []struct {
		name  string
		setup func(dir string) (env string) // below dir: "cwd" is the current directory, "path" is PATH
		want  string                        // prefix of "interpreter, reason"
		err   string                        // or prefix of the error
	}{
		{"active", func(dir string) string {
			fakePython(t, dir+"/env/bin", supportedProbe("env"))
			fakePython(t, dir+"/cwd/.venv/bin", supportedProbe("dotvenv"))
			return dir + "/env"
		}, "/env/python, VIRTUAL_ENV is set", ""},
		{"active but missing", func(dir string) string {
			fakePython(t, dir+"/cwd/.venv/bin", supportedProbe("dotvenv"))
			return dir + "/missing"
		}, "/dotvenv/python, the current directory has .venv; skipped: VIRTUAL_ENV is set, but ", ""},
		{".venv", func(dir string) string {
			fakePython(t, dir+"/cwd/.venv/bin", supportedProbe("dotvenv"))
			fakePython(t, dir+"/cwd/venv/bin", supportedProbe("venv"))
			return ""
		}, "/dotvenv/python, the current directory has .venv", ""},
		{"venv", func(dir string) string {
			fakePython(t, dir+"/cwd/venv/bin", supportedProbe("venv"))
			write(t, dir+"/cwd/poetry.lock", "")
			return ""
		}, "/venv/python, the current directory has venv", ""},
		{"poetry", func(dir string) string {
			fakeTool(dir+"/path", "poetry", fakePython(t, dir+"/poetry", supportedProbe("poetry")), "0")
			fakeTool(dir+"/path", "uv", "no", "1")
			write(t, dir+"/cwd/pyproject.toml", "[tool.poetry]\nname = 'x'\n")
			write(t, dir+"/cwd/uv.lock", "")
			return ""
		}, "/poetry/python, poetry manages the current directory", ""},
		{"poetry fails", func(dir string) string {
			fakeTool(dir+"/path", "poetry", "no environment", "1")
			fakeTool(dir+"/path", "uv", fakePython(t, dir+"/uv", supportedProbe("uv")), "0")
			write(t, dir+"/cwd/poetry.lock", "")
			write(t, dir+"/cwd/uv.lock", "")
			return ""
		}, "/uv/python, uv manages the current directory; skipped: poetry manages the current directory, but poetry failed: no environment", ""},
		{"uv is not installed", func(dir string) string {
			write(t, dir+"/cwd/pyproject.toml", "[tool.uv]\n")
			return ""
		}, "/system/python, it is python on PATH; skipped: uv manages the current directory, but uv is not installed", ""},
		{"system", func(dir string) string { return "" }, "/system/python, it is python on PATH", ""},
		{"none", func(dir string) string {
			if err := os.RemoveAll(dir + "/path"); err != nil {
				t.Fatal(err)
			}
			return ""
		}, "", "no Python was found; install Python 3.10"},
		{"only an old version", func(dir string) string {
			fakePython(t, dir+"/path", probeOutput("system", "[3, 9, 1]"))
			return ""
		}, "", "no usable Python was found: it is python on PATH, but "},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			fakePython(t, dir+"/path", supportedProbe("system"))
			if err := os.MkdirAll(dir+"/cwd", 0o755); err != nil {
				t.Fatal(err)
			}
			env := c.setup(dir)
			t.Setenv("VIRTUAL_ENV", env)
			t.Setenv("PATH", dir+"/path")
			t.Chdir(dir + "/cwd")
			p, reason, err := Choose(exec.CommandContext, "", nil)
			if c.err != "" {
				if err == nil || !strings.HasPrefix(err.Error(), c.err) {
					t.Errorf("%v", err)
				}
				return
			}
			if got := p.Executable + ", " + reason; err != nil || !strings.HasPrefix(got, c.want) {
				t.Errorf("%s, %v; want %s", got, err, c.want)
			}
		})
	}
}

// A node installed by pip, uv or pipx finds the interpreter of the environment it is installed in.
func TestInterpreterNextToExecutable(t *testing.T) {
	t.Parallel()
	env := t.TempDir()
	program, python := filepath.Join(env, "bin", "coflux-node"), filepath.Join(env, "bin", "python")
	if found, err := interpreterNextTo(program); found != "" || err != nil {
		t.Errorf("without an environment: %q, %v", found, err)
	}
	for file, mode := range map[string]os.FileMode{filepath.Join(env, "pyvenv.cfg"): 0o644, python: 0o755} {
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte("#!/bin/sh\n"), mode); err != nil {
			t.Fatal(err)
		}
	}
	if found, err := interpreterNextTo(program); found != python || err != nil {
		t.Errorf("%q, %v; want %s", found, err, python)
	}
}

// An environment that uv or pipx created only for the program has none of the user's packages,
// unless the user has added some.
func TestToolEnvironments(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		file, text string
		toolOnly   bool
	}{
		{"uv-receipt.toml", "[tool]\nrequirements = [{ name = \"coflux-node\" }]", true},
		{"uv-receipt.toml", "[tool]\nrequirements = [{ name = \"coflux-node\" }, { name = \"pandas\" }]", false},
		{"pipx_metadata.json", `{"injected_packages": {}}`, true},
		{"pipx_metadata.json", `{"injected_packages": {"pandas": {}}}`, false},
		{"pyvenv.cfg", "", false},
	} {
		env := t.TempDir()
		write(t, filepath.Join(env, c.file), c.text)
		if isToolEnv(env) != c.toolOnly {
			t.Errorf("with %s %s: %v", c.file, c.text, !c.toolOnly)
		}
	}
}

// uvx keeps its environments in uv's cache, and puts them at the front of PATH.
func TestUvxEnvironments(t *testing.T) {
	cache := t.TempDir()
	env := filepath.Join(cache, "archive-v0", "x")
	writeWithDirs(t, filepath.Join(env, "pyvenv.cfg"), "home = /usr/bin\nuv = 0.9.0\n")
	writeWithDirs(t, filepath.Join(env, "lib/python3.12/site-packages/coflux_node-0.1.0.dist-info/RECORD"), "")
	uvxPython, userPython := filepath.Join(env, "bin", "python3"), filepath.Join(t.TempDir(), "python3")
	for _, file := range []string{uvxPython, userPython} {
		writeWithDirs(t, file, "")
		if err := os.Chmod(file, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", filepath.Dir(uvxPython)+":"+filepath.Dir(userPython))
	expect := func(stage, want string) {
		t.Helper()
		if got, _ := onPath("python3")(); got != want {
			t.Errorf("%s: %s, want %s", stage, got, want)
		}
	}
	expect("created with 'uv venv'", uvxPython)
	writeWithDirs(t, filepath.Join(cache, "CACHEDIR.TAG"), "")
	expect("created by uvx", userPython)
	writeWithDirs(t, filepath.Join(env, "lib/python3.12/site-packages/pandas-3.0.dist-info/RECORD"), "")
	expect("created by 'uvx --with pandas'", uvxPython)
}

// Files named like standard library modules do not prevent finding the interpreter, and are
// reported if they may be the cause of an error.
func TestFilesShadowingStdlibModules(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"json.py", "os.py", "re.py", "shop.py"} {
		write(t, filepath.Join(dir, name), "1 / 0\n")
	}
	t.Chdir(dir)
	t.Setenv("PYTHONPATH", dir)
	p, _, err := Choose(exec.CommandContext, "python3", []string{dir})
	if err != nil {
		t.Fatal(err)
	}
	if hint := p.ShadowingHint("shop", "module 'json' has no attribute 'dumps'"); !strings.Contains(hint, filepath.Join(dir, "json.py")) {
		t.Errorf("got hint %q for %q", hint, p.ShadowingFiles)
	}
	if hint := p.ShadowingHint("json", "KeyError: 'json' ("+filepath.Join(dir, "json.py")+", line 3)"); hint != "" { // the user meant to import this file
		t.Errorf("hint for an error in the file itself: %q", hint)
	}
	if hint := p.ShadowingHint("shop", "name 'shop' is not defined"); hint != "" {
		t.Errorf("unexpected hint %q", hint)
	}
}
