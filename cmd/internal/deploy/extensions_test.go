package deploy

import (
	"bytes"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/code/environment"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
)

// compilingBackend compiles fast.c with debug information, unless it finds a result.
const compilingBackend = `import glob, os, subprocess, zipfile
def build_wheel(to, *_):
    module = "src/shop/fast.abi3.so"
    if not os.path.exists(module):
        subprocess.check_call([os.environ.get("CC", "cc"), "-g", "-shared", "-o", module, "src/shop/fast.c"])
    file = f"shop-1-py3-none-linux_{os.uname().machine}.whl"
    with zipfile.ZipFile(f"{to}/{file}", "w") as wheel:
        for name in glob.glob("src/shop/*"):
            wheel.write(name, name.removeprefix("src/"))
        wheel.writestr("shop/generated.py", "")
        wheel.writestr("shop-1.dist-info/METADATA", "Metadata-Version: 2.1\nName: shop\nVersion: 1\n")
    return file
`

func TestOwnExtensionsWithRealTools(t *testing.T) {
	tools := os.Getenv("COFLUX_TEST_TOOLS")
	if _, err := exec.LookPath("cc"); tools == "" || err != nil {
		t.Skip("requires a C compiler and uv: set COFLUX_TEST_TOOLS to its directory")
	}
	base, _, err := interpreter.Choose(exec.CommandContext, os.Getenv("COFLUX_TEST_PYTHON"), nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", tools+":"+filepath.Dir(base.Executable)+":"+os.Getenv("PATH"))
	dir := t.TempDir()
	write := func(name, text string) {
		file := filepath.Join(dir, name)
		if err := errors.Join(
			os.MkdirAll(filepath.Dir(file), 0o700),
			os.WriteFile(file, []byte(text), 0o600),
		); err != nil {
			t.Fatal(err)
		}
	}
	const pyproject = "[project]\nname = 'shop'\nversion = '1'\n" +
		"[build-system]\nrequires = []\nbuild-backend = 'backend'\nbackend-path = ['.']\n"
	write("pyproject.toml", pyproject)
	write("backend.py", compilingBackend)
	write("src/shop/__init__.py", "")
	write("src/shop/flows.py", "import coflux")
	write("src/shop/fast.c", "int f(void) { return 1; }")
	write("src/shop/fast.abi3.so", "a leftover")

	var last *Project
	blobs := map[string][]byte{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = w.Write(blobs[filepath.Base(r.URL.Path)])
	}))
	defer server.Close()
	c := &client.Client{Base: server.URL}
	targets := []environment.Target{environment.TargetOf(base)}
	deploy := func() (hasCompiled bool, err error) {
		p, err := ReadProject(dir, "", 0)
		if err != nil {
			t.Fatal(err)
		}
		var current client.Deployment
		if last != nil {
			current.Versions = []client.DeploymentVersion{{Bundle: last.Bundle.Key}}
		}
		if err = p.compileForNodes(
			t.Context(),
			c,
			"",
			"",
			current,
			targets,
			func(string) { hasCompiled = true },
		); err == nil {
			last = p
			blobs[p.Bundle.Key] = p.Bundle.Content
		}
		return hasCompiled, err
	}
	expect := func(change string, wantsBuild, wantsNewCode bool) {
		t.Helper()
		before := last.layout.Built.Code
		hasCompiled, err := deploy()
		if isNew := last.layout.Built.Code != before; err != nil || hasCompiled != wantsBuild || isNew != wantsNewCode {
			t.Fatalf("%s: compiled: %v, new code: %v, %v", change, hasCompiled, isNew, err)
		}
	}
	if _, err := deploy(); err != nil {
		t.Fatal(err)
	}
	files, err := bundleFiles(bytes.NewReader(last.Bundle.Content))
	want := []string{"src/shop/fast.abi3.so", "src/shop/generated.py"}
	if err != nil || !slices.Equal(last.layout.Built.Files, want) || files[want[0]] == "a leftover" {
		t.Fatalf("built %v, %v", last.layout.Built.Files, err)
	}
	first := last.Bundle.Key
	write("src/shop/fast.abi3.so", "another leftover")
	expect("a leftover", false, false)
	if last.Bundle.Key != first {
		t.Error("an unchanged project has another bundle")
	}
	write("src/shop/flows.py", "import coflux  # edited")
	expect("a workflow", false, false)
	write("README.md", "")
	expect("another file", true, false)
	write("src/shop/fast.c", "int f(void) { return 2; }")
	before := last
	expect("the C file", true, true)

	// Only sources count as the changes of a repair.
	repaired := last
	repair := client.Deployment{Versions: []client.DeploymentVersion{
		{Version: 1, Bundle: before.Bundle.Key}, {Version: 2, Bundle: repaired.Bundle.Key, Repair: true},
	}}
	reverted, err := RevertedFiles(t.Context(), c, before, repair)
	if err != nil || !slices.Equal(reverted, []string{"src/shop/fast.c"}) {
		t.Errorf("reverted %v, %v", reverted, err)
	}

	write("src/shop/fast.c", "int f(void) { return undeclared; }")
	if _, err := deploy(); err == nil || !strings.Contains(err.Error(), "undeclared") {
		t.Errorf("invalid C: %v", err)
	}
	write("pyproject.toml", pyproject+"[tool.coflux]\nexclude-packages = ['shop']")
	if hasCompiled, err := deploy(); hasCompiled || err != nil {
		t.Errorf("excluded: compiled: %v, %v", hasCompiled, err)
	}
}

// generatingHook is a backend with a build hook. Like Poetry's, it tags the wheel for a platform.
const generatingHook = `import glob, zipfile
def build_wheel(to, *_):
    file = "shop-1-cp39-cp39-win_amd64.whl"
    with zipfile.ZipFile(f"{to}/{file}", "w") as wheel:
        for name in glob.glob("lib/shop/*"):
            wheel.write(name, name.removeprefix("lib/"))
        wheel.writestr("shop/de.mo", open("lib/shop/de.po").read().upper())
        wheel.writestr("shop-1.dist-info/METADATA", "Metadata-Version: 2.1\nName: shop\nVersion: 1\n")
    return file
`

func TestGeneratedFilesWithRealTools(t *testing.T) {
	tools := os.Getenv("COFLUX_TEST_TOOLS")
	if tools == "" {
		t.Skip("requires uv: set COFLUX_TEST_TOOLS to its directory")
	}
	base, _, err := interpreter.Choose(exec.CommandContext, os.Getenv("COFLUX_TEST_PYTHON"), nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", tools+":"+filepath.Dir(base.Executable)+":"+os.Getenv("PATH"))
	const pyproject = "[project]\nname = 'shop'\nversion = '1'\n" +
		"[build-system]\nrequires = []\nbuild-backend = 'backend'\nbackend-path = ['.']\n" +
		"[tool.hatch.build]\npackages = ['lib/shop']\nhooks.custom = {}\n"
	dir := t.TempDir()
	if err := os.CopyFS(dir, fstest.MapFS{
		"pyproject.toml":       {Data: []byte(pyproject)},
		"backend.py":           {Data: []byte(generatingHook)},
		".gitignore":           {Data: []byte("*.mo")},
		"lib/shop/__init__.py": {},
		"lib/shop/flows.py":    {Data: []byte("import coflux\nCATALOG = 'de.mo'")},
		"lib/shop/de.po":       {Data: []byte("weiter")},
		"lib/shop/de.mo":       {Data: []byte("a leftover")},
	}); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("git", "init", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	p, err := ReadProject(dir, "", 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := p.keepNames(nil); err != nil {
		t.Fatal(err)
	}
	targets := []environment.Target{environment.TargetOf(base)}
	if err := p.compileForNodes(t.Context(), nil, "", "", client.Deployment{}, targets, func(string) {}); err != nil {
		t.Fatal(err)
	}
	files, err := bundleFiles(bytes.NewReader(p.Bundle.Content))
	if err != nil || files["lib/shop/de.mo"] != "WEITER" || len(p.layout.Built.Files) != 1 {
		t.Errorf("built %v, %v", p.layout.Built, err)
	}
	if warnings, _ := p.settingsMessages(nil); len(warnings) > 0 {
		t.Errorf("got the warnings %q", warnings)
	}
	if !slices.Equal(p.Modules, []string{"lib.shop.flows"}) {
		t.Errorf("the modules were renamed to %v", p.Modules)
	}
}

func TestNothingIsCompiledForMachinesThatHaveLeft(t *testing.T) {
	t.Parallel()
	linux := environment.Target{Python: "3.12.1", Platform: "x86_64 glibc 2.28"}
	mac := environment.Target{Python: "3.12.1", Platform: "arm64 macos 15"}
	spec := environment.Spec{Blobs: []string{"key"}, Names: []string{"uv"}, Targets: []environment.Target{mac, linux}}
	used := usedTargets(spec, []environment.Target{{Python: "3.12.4", Platform: "x86_64 glibc 2.36"}})
	if len(used) != 1 || used[0].Platform != linux.Platform {
		t.Errorf("got %v, want %v", used, linux)
	}
}
