package pyexec

import (
	"archive/zip"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

const libraryUserModule = `
import os, time
import mylib
from coflux import task

def read_versions(gate):
    if gate:
        open(gate + ".reached", "w").close()
        while not os.path.exists(gate):
            time.sleep(0.01)
    import mylib.other
    return [mylib.VERSION, mylib.other.VERSION]

@task()
def versions(gate=""):
    return read_versions(gate)

@task(reuse_process=True)
def reused(gate=""):
    return read_versions(gate)
`

// libraryWheel writes a wheel of mylib and returns its path.
func libraryWheel(t *testing.T, version int) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), fmt.Sprintf("mylib-%d-py3-none-any.whl", version))
	info, code := fmt.Sprintf("mylib-%d.dist-info/", version), fmt.Sprintf("VERSION = %d\n", version)
	files := map[string]string{
		"mylib/__init__.py": code,
		"mylib/other.py":    code,
		info + "METADATA":   fmt.Sprintf("Metadata-Version: 2.1\nName: mylib\nVersion: %d\n", version),
		info + "WHEEL":      "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
	}
	record := info + "RECORD,,\n"
	for name := range files {
		record += name + ",,\n"
	}
	files[info+"RECORD"] = record
	out, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	archive := zip.NewWriter(out)
	for name, text := range files {
		w, err := archive.Create(name)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprint(w, text)
	}
	if err := errors.Join(archive.Close(), out.Close()); err != nil {
		t.Fatal(err)
	}
	return path
}

func mustRun(t *testing.T, argv ...string) {
	t.Helper()
	if out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", argv, err, out)
	}
}

func waitUntil(t *testing.T, condition string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", condition)
		}
	}
}

// After an upgrade, new executions use the new version, and a running one fails instead of mixing
// both. An execution that starts during an installation waits for it.
func TestUpgradedPackages(t *testing.T) {
	for _, installer := range []string{"pip", "uv"} {
		t.Run(installer, func(t *testing.T) {
			skipUnlessSlow(t)
			t.Parallel()
			b, err := loadSharedSetup()
			if err != nil {
				t.Fatal(err)
			}
			venv := t.TempDir()
			python := filepath.Join(venv, "bin", "python")
			argv := []string{b.python, "-m", "pip", "--python", python, "install", "--no-index"}
			if installer == "uv" {
				argv = []string{"uv", "pip", "install", "--python", python, "--offline", "--cache-dir", t.TempDir()}
			}
			if exec.Command(argv[0], append(argv[1:3:3], "--help")...).Run() != nil {
				t.Skipf("%s is not installed", installer)
			}
			install := func(version int) { mustRun(t, append(argv, libraryWheel(t, version))...) }
			mustRun(t, b.python, "-m", "venv", "--without-pip", venv)
			install(1)
			dir := source(t, map[string]string{"m.py": libraryUserModule})
			e := newEngine(t, func(c *Config) {
				c.Executor, c.Path, c.Modules, c.MaxIdle = modePreloaded, []string{dir}, []string{"m"}, 4
				c.Environments = map[string]string{"m": venv}
			})
			start := func(target, gate string) *testHost {
				return e.start(protocol.Job{Module: "m", Target: target, Arguments: values(t, gate)})
			}
			checkVersions := func(result string) {
				t.Helper()
				for _, target := range []string{"versions", "reused", "reused"} {
					if h := start(target, "").wait(t); string(h.value) != result {
						t.Errorf("%s: %s, want %s", target, h.summary(), result)
					}
				}
			}
			checkVersions("[1,1]")
			gate := filepath.Join(t.TempDir(), "gate")
			partlyImported, fullyImported := start("versions", gate), start("reused", gate+"2")
			waitUntil(t, "both are running", func() bool {
				reached, _ := filepath.Glob(gate + "*.reached")
				return len(reached) == 2
			})
			install(2)
			checkVersions("[2,2]")
			mustRun(t, "touch", gate, gate+"2")
			if failure := partlyImported.wait(t).res.Error; failure == nil || !strings.Contains(failure.Message, "mylib was upgraded or removed") {
				t.Errorf("an execution that imports more after the upgrade: %s", partlyImported.summary())
			}
			if string(fullyImported.wait(t).value) != "[1,1]" {
				t.Errorf("an execution that had imported everything: %s", fullyImported.summary())
			}
			checkVersions("[2,2]") // not in the process that has just become idle

			found, _ := filepath.Glob(filepath.Join(venv, "lib", "*", "site-packages", "mylib"))
			stash := filepath.Join(filepath.Dir(found[0]), "~ylib")
			mustRun(t, "mv", found[0], stash) // pip's first step
			duringInstall := start("versions", "")
			install(3)
			mustRun(t, "rm", "-r", stash)
			if string(duringInstall.wait(t).value) != "[3,3]" {
				t.Errorf("an execution that started during the installation: %s", duringInstall.summary())
			}
			e.waitImported()
			checkVersions("[3,3]")
		})
	}
}

// Forked executions generate the same random numbers as they would if each imported the module
// itself.
func TestGeneratorsCreatedAtImport(t *testing.T) {
	t.Parallel()
	b, err := loadSharedSetup()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		library, draw string
		wantDistinct  int
	}{
		{"random", "random.Random().random", 3},
		{"random", "random.Random(42).random", 1},
		{"numpy", "numpy.random.default_rng().random", 3},
		{"numpy", "numpy.random.default_rng(42).random", 1},
		{"numpy", "numpy.random.RandomState(); draw.normal(); draw = draw.normal", 3},
		{"numpy", "numpy.random.RandomState(42).normal", 1},
		{"numpy", "lambda g=numpy.random.default_rng(): g.spawn(1)[0].random()", 3},
		{"scipy.stats", "scipy.stats.norm().rvs", 3},
		{"sklearn.utils", "sklearn.utils.check_random_state(7).rand", 1},
		{"optuna", "optuna.samplers.RandomSampler()._rng.rng.rand", 3},
		{"optuna", "optuna.samplers.RandomSampler(seed=7)._rng.rng.rand", 1},
	} {
		t.Run(c.draw, func(t *testing.T) {
			t.Parallel()
			if c.library != "random" {
				skipUnlessSlow(t)
				distribution, _, _ := strings.Cut(c.library, ".")
				if exec.Command(b.python, "-c", "import importlib.util; assert importlib.util.find_spec('"+distribution+"')").Run() != nil {
					t.Skipf("%s is not installed", c.library)
				}
			}
			dir := source(t, map[string]string{"m.py": fmt.Sprintf(
				"import %s\nfrom coflux import task\ndraw = %s\n@task()\ndef t():\n    return float(draw())\n", c.library, c.draw)})
			e := newEngine(t, func(c *Config) { c.Executor, c.Path, c.Modules = modePreloaded, []string{dir}, []string{"m"} })
			seen := map[string]bool{}
			for range 3 {
				h := e.start(protocol.Job{Module: "m", Target: "t"}).wait(t)
				if h.res.Error != nil {
					t.Fatal(h.summary())
				}
				seen[string(h.value)] = true
			}
			if len(seen) != c.wantDistinct {
				t.Errorf("got %v, want %d distinct numbers", seen, c.wantDistinct)
			}
		})
	}
}
