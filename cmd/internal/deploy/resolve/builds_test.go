package resolve

import (
	"archive/zip"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/code/environment"
	"github.com/coflux-mesh/coflux/node/testkit/wheels"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
)

// realTools resolves projects with the real uv, from a directory instead of a registry.
type realTools struct {
	t     *testing.T
	links string
	self  environment.Target
}

func useRealTools(t *testing.T) realTools {
	t.Helper()
	dir := os.Getenv("COFLUX_TEST_TOOLS")
	if dir == "" {
		t.Skip("requires uv: set COFLUX_TEST_TOOLS to its directory")
	}
	version, err := exec.Command(filepath.Join(dir, "uv"), "--version").Output()
	if err != nil {
		t.Fatal(err)
	}
	base, _, err := interpreter.Choose(exec.CommandContext, os.Getenv("COFLUX_TEST_PYTHON"), nil)
	if err != nil {
		t.Fatal(err)
	}
	tools := realTools{t: t, links: t.TempDir(), self: environment.TargetOf(base)}
	wheels.Write(t, tools.links, "uv", strings.Fields(string(version))[1], "py3-none-any", "uv.py", nil)
	t.Setenv("PATH", dir+":"+filepath.Dir(base.Executable)+":/usr/bin:/bin") // uv would start each shim of pyenv
	t.Setenv("UV_FIND_LINKS", tools.links)
	t.Setenv("UV_CACHE_DIR", t.TempDir())
	t.Setenv(
		"UV_CONFIG_FILE",
		filepath.Join(writeFiles(t, t.TempDir(), files{"uv.toml": "no-index = true"}), "uv.toml"),
	)
	return tools
}

// expect resolves a project, and matches the names of its wheels or its error.
func (r realTools) expect(project files, target environment.Target, want string) {
	r.t.Helper()
	dir := projectDir(r.t, project)
	goal := Goal{Targets: []environment.Target{target}, Venv: readVenv(dir, filepath.Join(dir, ".venv"))}
	_, resolved, err := mustFind(r.t, dir).Resolve(r.t.Context(), goal)
	var names []string
	for _, w := range resolved {
		if !w.Tool {
			names = append(names, w.Name)
		}
	}
	got := strings.Join(names, " ")
	if err != nil {
		got = "error: " + err.Error()
	}
	if !regexp.MustCompile("(?s)" + want).MatchString(got) {
		r.t.Errorf("%.300q for %s:\ngot  %s\nwant %s", project, target, got, want)
	}
}

// addSource adds a source archive, and returns its SHA-256. Its backend runs code, which must set the
// tags and the content of the wheel.
func (r realTools) addSource(name, requires, code string) string {
	r.t.Helper()
	const backend = `import os, subprocess, zipfile
def build_wheel(to, *_):
    %s
    file = f"%[2]s-1.0-{tags}.whl"
    with zipfile.ZipFile(f"{to}/{file}", "w") as wheel:
        wheel.writestr("%[2]s.so", content)
        wheel.writestr("%[2]s-1.0.dist-info/METADATA", "Metadata-Version: 2.1\nName: %[2]s\nVersion: 1.0\n")
    return file
`
	const pyproject = "[build-system]\nrequires = [%s]\nbuild-backend = 'backend'\nbackend-path = ['.']\n" +
		"[project]\nname = %q\nversion = '1.0'\n"
	source := writeFiles(r.t, r.t.TempDir(), files{
		name + "/backend.py":     fmt.Sprintf(backend, code, name),
		name + "/pyproject.toml": fmt.Sprintf(pyproject, requires, name),
		name + "/new.c":          "#include <sys/random.h>\nlong f(void *p) { return getrandom(p, 1, 0); }", // glibc 2.25
	})
	out, err := os.Create(filepath.Join(r.links, name+"-1.0.zip"))
	if err != nil {
		r.t.Fatal(err)
	}
	archive := zip.NewWriter(out)
	if err := errors.Join(archive.AddFS(os.DirFS(source)), archive.Close(), out.Close()); err != nil {
		r.t.Fatal(err)
	}
	return r.hash(name + "-1.0.zip")
}

func (r realTools) hash(file string) string { return hashOf([]byte(r.read(file))) }

func (r realTools) read(file string) string {
	r.t.Helper()
	content, err := os.ReadFile(filepath.Join(r.links, file))
	if err != nil {
		r.t.Fatal(err)
	}
	return string(content)
}

func TestCompiledDependenciesWithRealTools(t *testing.T) {
	tools := useRealTools(t)
	machine, system, _ := splitTarget(tools.self)
	if _, err := exec.LookPath("cc"); err != nil || system != "glibc" {
		t.Skip("requires a C compiler and glibc")
	}
	on := func(platform string) environment.Target {
		return environment.Target{Python: tools.self.Python, Platform: platform}
	}
	const compile = `subprocess.check_call([os.environ.get("CC", "cc"), "-shared", "-fPIC", "-o", "out", %q]); ` +
		`content = open("out", "rb").read(); tags = "py3-none-manylinux_2_99_" + os.uname().machine`
	tools.addSource("fast", "", fmt.Sprintf(compile, "new.c"))
	tools.addSource("broken", "", fmt.Sprintf(compile, "lost.c"))
	fast := files{"requirements.TXT": "fast"}
	tools.expect(fast, tools.self, `^fast-1.0-py3-none-linux_\w+\.whl$`)
	tools.expect(fast, on(machine+" glibc 2.28"), `^fast-1.0-py3-none-linux_\w+\.whl$`)
	tools.expect(fast, on(machine+" glibc 2.17"), `fast needs glibc 2\.25 .* oldest node has 2\.17`)
	tools.expect(
		fast,
		on("arm64 macos 15"),
		`fast cannot be built.*nodes have arm64 macos 15.*exclude-packages = \["fast"\]`,
	)
	tools.expect(fast, environment.Target{Python: "3.99.0", Platform: tools.self.Platform}, `uv python install 3\.99`)
	tools.expect(files{"requirements.txt": "broken"}, tools.self, `broken cannot be built.*lost\.c: No such file`)

	// The remedy for another platform works.
	wheels.Write(t, tools.links, "elsewhere", "1.0", "py3-none-macosx_11_0_arm64", "fast.py", nil)
	const prebuilt = "elsewhere-1.0-py3-none-macosx_11_0_arm64.whl"
	vendored := files{"requirements.txt": "elsewhere\n./" + prebuilt, prebuilt: tools.read(prebuilt)}
	tools.expect(vendored, on("arm64 macos 15"), "^"+prebuilt)

	// A version with a wheel is preferred, unless the environment has built another.
	wheels.Write(t, tools.links, "fast", "0.9", "py3-none-any", "fast.py", nil)
	tools.expect(fast, tools.self, `^fast-0.9`)
	fast[".venv/lib/python"+tools.self.Release()+"/site-packages/fast-1.0.dist-info/WHEEL"] = "Tag: py3-none-linux_" + machine
	tools.expect(fast, tools.self, `^fast-1.0`)

	// These backends choose a prebuilt wheel, as that of dbt-core-experimental-parser does.
	const tags = "def platform_tags(): yield 'client'\ndef sys_tags(): return platform_tags()"
	wheels.Write(t, tools.links, "packaging", "1.0", "py3-none-any", "packaging/tags.py", []byte(tags))
	const choose = `from packaging.tags import sys_tags; tags = "py3-none-" + next(sys_tags()); content = `
	tools.addSource("prebuilt", "'packaging'", choose+`""`)
	tools.addSource("mislabeled", "'packaging'", choose+`open("/bin/sh", "rb").read()`)
	other := map[string]string{"x86_64": "aarch64", "aarch64": "x86_64"}[machine]
	tools.expect(
		files{"requirements.txt": "prebuilt"},
		on(other+" glibc 2.31"),
		`^prebuilt-1.0-py3-none-manylinux_2_31_`+other,
	)
	tools.expect(files{"requirements.txt": "mislabeled"}, on(other+" glibc 2.31"), `mislabeled is not pure Python`)
}

func TestLockedFilesWithRealTools(t *testing.T) {
	tools := useRealTools(t)
	source := tools.addSource("late", "", `tags = "py3-none-any"; content = ""`)
	const published = "late-1.0-py2.py3-none-any.whl"
	wheels.Write(t, tools.links, "late", "1.0", "py2.py3-none-any", "late.py", nil)
	const pyproject = "[project]\nname = 'x'\nversion = '1'\ndependencies = ['late']\n"
	locked := fmt.Sprintf(
		"[[package]]\nname = 'late'\nversion = '1.0'\nfiles = [{file = 'late-1.0.zip', hash = 'sha256:%s'}",
		source,
	)
	for _, project := range []files{
		{"pyproject.toml": pyproject, "poetry.lock": locked + "]"},
		{"pyproject.toml": pyproject, "pdm.lock": locked + "]"},
		{"Pipfile.lock": `{"default": {"late": {"version": "==1.0", "hashes": ["sha256:` + source + `"]}}}`},
		{"requirements.txt": "late==1.0 --hash=sha256:" + source},
		{"pyproject.toml": pyproject, "uv.lock": fmt.Sprintf(uvSourceLock, source)},
	} {
		t.Setenv("UV_FROZEN", "1") // its registry does not exist
		tools.expect(project, tools.self, `^late-1.0-py3-none-any.whl$`)
	}
	replaced := locked + ", {file = '" + published + "', hash = 'sha256:00'}]"
	tools.expect(files{"pyproject.toml": pyproject, "poetry.lock": replaced}, tools.self, "does not match the SHA-256")

	private := realTools{t: t, links: t.TempDir()}
	const pure = "own-1.0-py3-none-any.whl"
	const windows = "own-1.0-py3-none-win_amd64.whl"
	wheels.Write(t, private.links, "own", "1.0", "py3-none-any", "own.py", nil)
	archive := private.addSource("own", "", `tags = "py3-none-any"; content = ""`)
	server := httptest.NewServer(http.FileServer(http.Dir(private.links)))
	defer server.Close()
	entry := func(key, location, hash string) string {
		return fmt.Sprintf("{%s = %q, hashes = {sha256 = %q}}", key, location, hash)
	}
	remote := entry("url", server.URL+"/"+pure, private.hash(pure))
	for distributions, want := range map[string]string{
		"wheels = [" + entry("url", server.URL+"/"+windows, "00") + ", " + remote + "]": "^" + pure,
		"wheels = [" + entry("path", "vendor/"+pure, private.hash(pure)) + "]":          "^" + pure,
		"sdist = " + entry("url", server.URL+"/own-1.0.zip", archive):                   "^" + pure,
		"wheels = [" + entry("path", "vendor/"+pure, "00") + "]":                        "does not match the SHA-256",
		"marker = \"os_name == 'nt'\"\nwheels = [" + entry("path", windows, "00") + "]": "^$",
	} {
		lock := "lock-version = '1.0'\n[[packages]]\nname = 'own'\nversion = '1.0'\n" + distributions
		tools.expect(files{"pylock.toml": lock, "vendor/" + pure: private.read(pure)}, tools.self, want)
	}
}

const uvSourceLock = `version = 1
requires-python = ">=3.10"
[[package]]
name = "late"
version = "1.0"
source = { registry = "https://pypi.org/simple" }
sdist = { url = "https://files.pythonhosted.org/late-1.0.zip", hash = "sha256:%s" }
[[package]]
name = "x"
version = "1"
source = { virtual = "." }
dependencies = [{ name = "late" }]
`

func TestExtrasWithRealTools(t *testing.T) {
	tools := useRealTools(t)
	for _, name := range []string{"base", "xlrd", "gui"} {
		wheels.Write(t, tools.links, name, "1.0", "py3-none-any", name+".py", nil)
	}
	const pyproject = "[tool.coflux]\nextras = ['io']\n[project]\nname = 'x'\nversion = '1'\n" +
		"optional-dependencies = {io = ['x[xls]'], xls = ['xlrd'], gui = ['gui']}\n"
	const lock = "lock-version = '1.0'\n[[packages]]\nname = 'xlrd'\nversion = '1.0'\nmarker = '\"xls\" in extras'\n" +
		"[[packages]]\nname = 'gui'\nversion = '1.0'\nmarker = '\"gui\" in extras'\n"
	tools.expect(files{"pyproject.toml": pyproject}, tools.self, `^xlrd\S+$`)
	tools.expect(files{"pyproject.toml": pyproject, "requirements.txt": "base"}, tools.self, `^base\S+ xlrd\S+$`)
	tools.expect(files{"pyproject.toml": pyproject, "pylock.toml": lock}, tools.self, `^xlrd\S+$`)
}

func TestRepeatedDirectoryWithRealTools(t *testing.T) {
	tools := useRealTools(t)
	var wheel strings.Builder
	archive := zip.NewWriter(&wheel)
	for _, name := range []string{"a/", "a/", "a-1.dist-info/METADATA"} {
		w, err := archive.Create(name)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = fmt.Fprint(w, "Metadata-Version: 2.1\nName: a\nVersion: 1\n") // a directory takes no content
	}
	if err := archive.Close(); err != nil {
		t.Fatal(err)
	}
	const name = "a-1-py3-none-any.whl"
	tools.expect(files{"requirements.txt": "./" + name, name: wheel.String()}, tools.self, "^"+name)
}
