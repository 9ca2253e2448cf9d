package resolve

import (
	"archive/zip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/code/environment"
	"github.com/coflux-mesh/coflux/node/testkit/wheels"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
)

// TestEnvironmentsWithRealTools resolves packages with the real uv, from a directory instead of a
// registry, and installs them as a node does.
func TestEnvironmentsWithRealTools(t *testing.T) {
	tools := os.Getenv("COFLUX_TEST_TOOLS")
	if tools == "" {
		t.Skip("requires uv: set COFLUX_TEST_TOOLS to its directory")
	}
	uv, err := os.ReadFile(filepath.Join(tools, "uv"))
	if err != nil {
		t.Fatal(err)
	}
	versionOutput, err := exec.Command(filepath.Join(tools, "uv"), "--version").Output()
	if err != nil {
		t.Fatal(err)
	}
	links, version := t.TempDir(), strings.Fields(string(versionOutput))[1]
	wheels.Write(t, links, "uv", version, "py3-none-any", "uv-"+version+".data/scripts/uv", uv)
	wheels.Write(t, links, "alpha", "1.0", "py3-none-any", "alpha.py", []byte("where = 'everywhere'"))
	wheels.Write(t, links, "alpha", "1.0", "cp311-cp311-manylinux_2_17_x86_64", "alpha.py", []byte("where = 'here'"))
	wheels.Write(t, links, "beta", "1.0", "cp311-cp311-macosx_11_0_arm64", "beta.py", nil)
	for name, value := range map[string]string{"PATH": tools + ":" + os.Getenv("PATH"), "UV_FIND_LINKS": links, "UV_OFFLINE": "1", "UV_CACHE_DIR": t.TempDir()} {
		t.Setenv(name, value)
	}
	base, _, err := interpreter.Choose(exec.CommandContext, os.Getenv("COFLUX_TEST_PYTHON"), nil)
	if err != nil {
		t.Fatal(err)
	}
	self := environment.Target{Python: base.Release(), Platform: base.Platform}
	resolve := func(files map[string]string, extraTargets ...environment.Target) (*environment.Spec, []Wheel, error) {
		dir := t.TempDir()
		for name, content := range files {
			if err := errors.Join(os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700), os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		s, err := Find(dir)
		if err != nil || s == nil {
			t.Fatalf("%v: %v %v", files, s, err)
		}
		return s.Resolve(t.Context(), Goal{Targets: append(extraTargets, self), Venv: FindVenv(t.Context(), dir, s)})
	}
	project := "[project]\nname='x'\nversion='1'\nrequires-python='>=3.10'\ndependencies=['alpha']"
	if _, resolved, err := resolve(map[string]string{"requirements.txt": "-e .\n", "pyproject.toml": project}); err != nil || len(resolved) != 2 {
		t.Errorf("a project that requires itself: %v %v, want uv and alpha", resolved, err)
	}
	wheels.Write(t, links, "coflux_node", "0.1.0", "py3-none-any", "coflux.py", nil)
	if _, resolved, err := resolve(map[string]string{"requirements.txt": "coflux-node\nalpha\n"}); err != nil || len(resolved) != 2 {
		t.Errorf("a project that requires coflux-node: %v %v, want uv and alpha", resolved, err)
	}
	const backend = "import os, shutil\ndef build_wheel(to, *_):\n    os.environ['SETUPTOOLS_SCM_PRETEND_VERSION']\n    return shutil.copy('lib-1.0-py3-none-any.whl', to).rpartition('/')[2]\n"
	wheels.Write(t, links, "lib", "1.0", "py3-none-any", "lib.py", nil)
	lib, err := os.ReadFile(filepath.Join(links, "lib-1.0-py3-none-any.whl"))
	if err != nil {
		t.Fatal(err)
	}
	libPyproject := "[build-system]\nrequires = []\nbuild-backend = 'backend'\nbackend-path = ['.']\n[project]\nname = 'lib'\nversion = '1.0'\n"
	for _, files := range []map[string]string{
		{"requirements.txt": "./sub/lib-1.0-py3-none-any.whl\nalpha\n", "sub/lib-1.0-py3-none-any.whl": string(lib)},
		{"requirements.txt": "-e ./sub\nalpha\n", "sub/lib-1.0-py3-none-any.whl": string(lib), "sub/pyproject.toml": libPyproject, "sub/backend.py": backend},
		{"needs/prod.txt": "-r base.txt\n./sub\n", "needs/base.txt": "alpha", "pyproject.toml": "[tool.coflux]\nrequirements = 'needs/prod.txt'",
			"sub/lib-1.0-py3-none-any.whl": string(lib), "sub/pyproject.toml": libPyproject, "sub/backend.py": backend},
		{"Pipfile.lock": `{"default": {"lib": {"version": "==1.0"}, "alpha": {"version": "==1.0", "markers": "python_version > '3'"}}}`},
	} {
		_, resolved, err := resolve(files)
		var names []string
		for _, w := range resolved {
			names = append(names, w.Name)
		}
		if len(resolved) != 3 || !slices.Contains(names, "lib-1.0-py3-none-any.whl") {
			t.Errorf("%q: %v %v, want uv, alpha and lib", files["requirements.txt"], names, err)
		}
	}
	writeSdist := func(name, tags string) {
		built := t.TempDir()
		wheels.Write(t, built, name, "1.0", tags, name+".py", nil)
		wheel, err := os.ReadFile(filepath.Join(built, name+"-1.0-"+tags+".whl"))
		if err != nil {
			t.Fatal(err)
		}
		rename := strings.NewReplacer("lib-1.0-py3-none-any", name+"-1.0-"+tags, "'lib'", "'"+name+"'",
			"os.environ['SETUPTOOLS_SCM_PRETEND_VERSION']", "assert 'SETUPTOOLS_SCM_PRETEND_VERSION' not in os.environ")
		out, err := os.Create(filepath.Join(links, name+"-1.0.zip"))
		if err != nil {
			t.Fatal(err)
		}
		defer out.Close()
		zw := zip.NewWriter(out)
		for file, content := range map[string]string{"pyproject.toml": rename.Replace(libPyproject), "backend.py": rename.Replace(backend), name + "-1.0-" + tags + ".whl": string(wheel)} {
			w, _ := zw.Create(name + "-1.0/" + file)
			_, _ = w.Write([]byte(content))
		}
		if err := zw.Close(); err != nil {
			t.Fatal(err)
		}
	}
	writeSdist("pure", "py3-none-any")
	writeSdist("compiled", "py3-none-win_amd64")
	for _, files := range []map[string]string{
		{"requirements.txt": "pure\n"},
		{"requirements.txt": "alpha\ncompiled\nmissing\n", "pyproject.toml": "[tool.coflux]\nexclude-packages = ['Compiled', 'missing']"},
		{"requirements.txt": "missing\n", "needs/base.txt": "-r common.txt", "needs/common.txt": "alpha", "pyproject.toml": "[tool.coflux]\nrequirements = 'needs/base.txt'"},
	} {
		if _, resolved, err := resolve(files); err != nil || len(resolved) != 2 || !strings.HasSuffix(resolved[1].Name, ".whl") {
			t.Errorf("%v: %v %v, want uv and one wheel", files, resolved, err)
		}
	}
	for want, files := range map[string]map[string]string{
		"which is not for Python":    {"requirements.txt": "compiled\n"},
		"exclude-packages":           {"requirements.txt": "missing\n"},
		"beta":                       {"requirements.txt": "alpha==1.0\nbeta==1.0\n"},
		"gamma":                      {"requirements.txt": "gamma\n"},
		"requires Python >=3.99":     {"pyproject.toml": "[project]\nname='x'\nversion='1'\nrequires-python='>=3.99'\ndependencies=['alpha']"},
		"does not match the SHA-256": {"requirements.txt": "alpha==1.0 --hash=sha256:" + strings.Repeat("ab", 32)},
	} {
		if _, _, err := resolve(files); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v, want %q", files, err, want)
		}
	}
	// It has wheels for other releases, so its source is not built for another platform.
	writeSdist("native", "py3-none-any")
	wheels.Write(t, links, "native", "1.0", "cp38-cp38-manylinux_2_17_x86_64", "native.py", nil)
	wheels.Write(t, links, "native", "1.0", "cp313-cp313-manylinux_2_17_x86_64", "native.py", nil)
	wheels.Write(t, links, "native", "2.0", "py3-none-any", "native.py", nil)
	wheels.Write(t, links, "native", "3.0", "py3-none-any", "native.py", nil)
	foreign := environment.Target{Python: "3.12.1", Platform: "x86_64 musl"}
	wheels.Write(t, links, "native", "1.0", "cp313-cp313-musllinux_1_2_x86_64", "native.py", nil)
	_, _, err = resolve(map[string]string{"requirements.txt": "native<2"}, foreign)
	if !regexp.MustCompile(`native 1.0 is not pure Python.* wheels for Python 3.13: .* first release .* is 2.0.* nodes have x86_64 musl`).
		MatchString(fmt.Sprint(err)) {
		t.Errorf("a compiled package: %v", err)
	}
	const installed = ".venv/lib/python3.12/site-packages/native-"
	const lock = "lock-version = '1.0'\ndefault-groups = ['jobs', 'dev']\n[[packages]]\nname = 'native'\nversion = '2.0'\nmarker = '\"jobs\" in dependency_groups'\n" +
		"[[packages]]\nname = 'missing'\nversion = '1'\nmarker = '\"dev\" in dependency_groups or \"all\" in extras'\n"
	const pipSettings = "[tool.uv.pip]\nall-extras = true\nno-emit-package = ['native']\noutput-file = 'out.txt'\n"
	for _, c := range []struct {
		files files
		want  string
	}{
		{files{"requirements.txt": "native"}, "3.0"},
		{files{"requirements.txt": "native", installed + "2.0.dist-info/METADATA": ""}, "2.0"},
		{files{"requirements.txt": "native", installed + "1.0.dist-info/METADATA": ""}, "3.0"}, // no wheel for the nodes
		{files{"requirements.txt": "native>2", installed + "2.0.dist-info/METADATA": ""}, "3.0"},
		{files{"pylock.toml": lock}, "2.0"},
		{files{"pylock.toml": lock, "pyproject.toml": pipSettings}, "2.0"},
		{files{"Pipfile.lock": `{"default": {"native": {"version": "==2.0"}, "pywin32": {"version": "*", "markers": "sys_platform == 'win32'"}}}`}, "2.0"},
	} {
		spec, _, err := resolve(c.files)
		if err != nil || fmt.Sprint(Versions(*spec)) != "map[native:["+c.want+"]]" {
			t.Errorf("%q: %+v %v, want only native %s", c.files, spec, err, c.want)
		}
	}
	spec, specWheels, err := resolve(map[string]string{"pyproject.toml": project}, environment.Target{Python: "3.9.1", Platform: self.Platform})
	if err != nil {
		t.Fatal(err)
	}
	if len(spec.Targets) != 1 || !slices.Equal(spec.Excluded, []string{"3.9"}) {
		t.Errorf("with a node excluded by requires-python: %+v", spec)
	}
	specJSON, err := json.Marshal(spec)
	if err != nil {
		t.Fatal(err)
	}
	fetched, broken := 0, true
	fetch := func(ctx context.Context, key, path string) error {
		for _, w := range specWheels {
			if w.Key != key || broken && !w.Tool {
				continue
			}
			fetched++
			out, err := os.Create(path)
			if err != nil {
				return err
			}
			defer out.Close()
			return w.Download(ctx, out)
		}
		return fmt.Errorf("blob %s not found", key)
	}
	user := environment.CurrentUser{}
	dir := filepath.Join(t.TempDir(), "environments")
	if _, err := environment.Prepare(t.Context(), base, user, specJSON, dir, fetch, nil); err == nil || !strings.Contains(err.Error(), "fetch alpha-1.0") {
		t.Errorf("without a blob: %v", err)
	}
	broken, fetched = false, 0
	for range 2 {
		python, err := environment.Prepare(t.Context(), base, user, specJSON, dir, fetch, nil)
		if err != nil {
			t.Fatal(err)
		}
		out, err := exec.Command(python, "-c", "import alpha; print(alpha.where)").CombinedOutput()
		if err != nil || !strings.Contains(string(out), "here") {
			t.Errorf("%s %v", out, err)
		}
	}
	for _, used := range [][]json.RawMessage{{specJSON}, nil} {
		if err := environment.Sweep([]interpreter.Probe{base}, user, used, dir); err != nil {
			t.Fatal(err)
		}
		if entries, err := os.ReadDir(dir); err != nil || fetched != 2 || len(entries) != len(used) {
			t.Errorf("fetched %d wheels, want 2 (uv and alpha, once each); %d environments are in use, found %v %v", fetched, len(used), entries, err)
		}
	}
}
