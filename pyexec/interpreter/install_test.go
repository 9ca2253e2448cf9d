package interpreter

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Python and installers can find the installed package. It can be reinstalled, and it never
// replaces another project's package.
func TestInstall(t *testing.T) {
	env := filepath.Join(t.TempDir(), "env")
	if out, err := exec.Command(cmp.Or(os.Getenv("COFLUX_TEST_PYTHON"), "python3"), "-m", "venv", "--without-pip", env).CombinedOutput(); err != nil {
		t.Skipf("cannot create a virtual environment: %v: %s", err, out)
	}
	python := filepath.Join(env, "bin", "python")
	var got Installation
	for _, wantAlreadyInstalled := range []bool{false, true} {
		var err error
		if got, err = Install(python); err != nil || got.AlreadyInstalled != wantAlreadyInstalled || !got.ListedAsCoflux() {
			t.Fatal(got, err)
		}
	}
	script := filepath.Join(t.TempDir(), "flow.py")
	text := "from coflux import task, workflow\n@task\ndef double(x): return 2 * x\n@workflow\ndef main(): return sum(double.map(range(4)))\n" +
		"if __name__ == '__main__': print(main(), double.submit(6).result())\n"
	if err := os.WriteFile(script, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(python, script).CombinedOutput(); err != nil || string(out) != "12 12\n" {
		t.Errorf("the script printed %q, %v", out, err)
	}
	metadataScript := "import importlib.metadata as m; print(all(f.locate().exists() for f in m.files('coflux')), m.version('coflux'), *m.entry_points(group='pytest11').names)"
	if out, err := exec.Command(python, "-c", metadataScript).CombinedOutput(); err != nil || string(out) != "True "+got.Version+" coflux.pytest_plugin\n" {
		t.Errorf("importlib.metadata check printed %q, %v", out, err)
	}
	checkWheel(t, python, got.Directory)
	if err := os.RemoveAll(got.Directory); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(got.Directory, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(got.Directory, "__init__.py"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Install(python); err == nil || !strings.Contains(err.Error(), "from another project") {
		t.Errorf("another project's package: %v", err)
	}
}

// checkWheel checks that the package from our own wheel is not modified, regardless of its version.
func checkWheel(t *testing.T, python, dir string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, "_errors.py"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	wheel := filepath.Join(filepath.Dir(dir), "coflux_node-0.0.1.dist-info")
	if err := os.Mkdir(wheel, 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := Install(python); err == nil || !strings.Contains(err.Error(), "was installed with coflux-node") {
		t.Errorf("with a wheel installed: %v", err)
	}
	if err := os.Remove(wheel); err != nil {
		t.Fatal(err)
	}
	if got, err := Install(python); err != nil || got.AlreadyInstalled {
		t.Errorf("a modified package was not replaced: %+v, %v", got, err)
	}
}
