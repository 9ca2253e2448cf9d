package pyexec

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
	"github.com/coflux-mesh/coflux/pyexec/workdir"
	"github.com/hashicorp/go-hclog"
)

// TestPackage runs the Python package's own tests, in a process for each file. COFLUX_TEST_PYTHON
// selects the interpreter.
func TestPackage(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	b, err := loadSharedSetup()
	if err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob("sdk/tests/test*.py")
	if err != nil || len(files) == 0 {
		t.Fatal("found no Python tests", err)
	}
	for _, file := range files {
		name := filepath.Base(file)
		t.Run(strings.TrimSuffix(name, ".py"), func(t *testing.T) {
			t.Parallel()
			cmd := exec.Command(b.python, "-W", "error", "-m", "unittest", "discover", "-v", "-s", "sdk/tests", "-t", "sdk/tests", "-p", name)
			cmd.Env = append(os.Environ(), "PYTHONPATH="+b.sdk, "PYTHONDONTWRITEBYTECODE=1")
			out, err := cmd.CombinedOutput()
			skipped := bytes.Contains(out, []byte("skipped="))
			if bytes.Contains(out, []byte("Ran 0 tests")) && skipped && !bytes.Contains(out, []byte("\nFAILED")) {
				t.Skipf("%s", out)
			}
			if err != nil || !bytes.Contains(out, []byte("\nOK")) || bytes.Contains(out, []byte("Ran 0 tests")) {
				t.Errorf("%v\n%s", err, out)
			}
			for line := range strings.Lines(string(out)) {
				if strings.Contains(line, " ... skipped ") {
					t.Log(strings.TrimSpace(line))
				}
			}
		})
	}
}

func TestWrongPython(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	_, err := New(Config{Python: filepath.Join(dir, "absent"), Scratch: dir, Logger: hclog.NewNullLogger()})
	if err == nil || !strings.Contains(err.Error(), "no such file or directory; specify Python 3.10 or later with --python") {
		t.Errorf("interpreter: %v", err)
	}
	_, err = New(Config{Adapter: []string{filepath.Join(dir, "absent")}, Scratch: dir, Logger: hclog.NewNullLogger()})
	if err == nil || !strings.Contains(err.Error(), "cannot run adapter") {
		t.Errorf("adapter: %v", err)
	}
}

// The embedded package is used regardless of what is installed: the package on PyPI belongs to
// another project, and an installed copy of this one may be from another release.
func TestInstalledPackage(t *testing.T) {
	t.Parallel()
	b, err := loadSharedSetup()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, version string
		warned        bool
	}{
		{"another project's package", `__version__ = API_VERSION = "0.12"`, true},
		{"our package", "PROJECT = \"coflux-node\"\nAPI_VERSION = \"" + apiVersion + `"`, false},
	} {
		dir, _ := scratch(t)
		site := t.TempDir()
		write(t, filepath.Join(site, "coflux", "__init__.py"), "raise ImportError('another package')")
		write(t, filepath.Join(site, "coflux", "_version.py"), c.version)
		var log bytes.Buffer
		py, err := findPython(Config{Python: b.python, Path: []string{site}, Scratch: dir, Logger: hclog.New(&hclog.LoggerOptions{Output: &log})}, workdir.Area{})
		if err != nil || py.thirdParty || strings.Contains(log.String(), "is installed") != c.warned {
			t.Errorf("%s: %+v %v %s", c.name, py, err, &log)
			continue
		}
		cmd := exec.Command(py.argv[0], "-c", "import coflux")
		cmd.Env = append(os.Environ(), py.env...)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v %s", c.name, err, out)
		}
	}
}

// A power failure may leave files empty, truncated or missing. The next start replaces them.
func TestDamagedPackage(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	b, err := loadSharedSetup()
	if err != nil {
		t.Fatal(err)
	}
	scratch := t.TempDir()
	find := func() *python {
		t.Helper()
		py, err := findPython(Config{Python: b.python, Scratch: scratch, Logger: hclog.NewNullLogger()}, workdir.Area{})
		if err != nil {
			t.Fatal(err)
		}
		return py
	}
	find()
	for _, pattern := range []string{"*.py", "*/*/*.py", "__pycache__/*", "*/*/__pycache__/_execute*"} {
		files, err := filepath.Glob(filepath.Join(scratch, "sdk-*", "coflux", pattern))
		if err != nil || len(files) == 0 {
			t.Fatalf("%s: %v %v", pattern, files, err)
		}
		for i, file := range files {
			if i%3 == 0 {
				err = os.Remove(file)
			} else {
				err = os.Truncate(file, int64(i%3-1)*40)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		py := find()
		cmd := exec.Command(
			py.argv[0],
			"-W",
			"error",
			"-c",
			"import coflux, coflux._runtime._executing._execute, coflux._runtime._discovery._discover, coflux._runtime._fork_server, coflux._assets",
		)
		cmd.Env = append(os.Environ(), py.env...)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v %s", pattern, err, out)
		}
	}
}

// Subprocesses find the programs of the environment first, as if it had been activated.
func TestActivationEnv(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		p          interpreter.Probe
		path, want string
	}{
		{interpreter.Probe{Executable: "/env/bin/python", Venv: "/env"}, "/usr/bin:/bin", "PATH=/env/bin:/usr/bin:/bin VIRTUAL_ENV=/env"},
		{interpreter.Probe{Executable: "/env/bin/python", Venv: "/env"}, "/usr/bin:/env/bin", "PATH=/env/bin:/usr/bin:/env/bin VIRTUAL_ENV=/env"},
		{interpreter.Probe{Executable: "/env/bin/python", Venv: "/env"}, "/env/bin:/bin", "PATH=/env/bin:/bin VIRTUAL_ENV=/env"},
		{interpreter.Probe{Executable: "/conda/bin/python", Conda: true}, "/usr/bin:/conda/bin", "PATH=/conda/bin:/usr/bin:/conda/bin"},
		{interpreter.Probe{Executable: "/usr/bin/python3"}, "/usr/local/bin:/usr/bin", "PATH=/usr/local/bin:/usr/bin"},
		{interpreter.Probe{Executable: "/opt/python/bin/python3"}, "/usr/bin", "PATH=/opt/python/bin:/usr/bin"},
		{interpreter.Probe{Executable: "/opt/python/bin/python3"}, "", "PATH=/opt/python/bin:/usr/local/bin:/usr/bin:/bin"},
	} {
		if got := strings.Join(activationEnv(c.p, c.path), " "); got != c.want {
			t.Errorf("%+v with %q: %s, want %s", c.p, c.path, got, c.want)
		}
	}
}
