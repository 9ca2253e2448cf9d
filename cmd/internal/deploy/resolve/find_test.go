package resolve

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/code/environment"
)

type files = map[string]string

func writeFiles(t *testing.T, dir string, all files) string {
	t.Helper()
	for name, text := range all {
		file := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func mustFind(t *testing.T, dir string) *Source {
	t.Helper()
	s, err := Find(dir)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// projectDir returns a directory for a project whose parent is the root of a repository.
func projectDir(t *testing.T, all files) string {
	return writeFiles(t, filepath.Join(writeFiles(t, t.TempDir(), files{".git": ""}), "app"), all)
}

const (
	needsSix      = "[project]\nname = 'app'\nrequires-python = '>=3.10'\ndependencies = ['six (>=1.15.0,<2.0.0)']\n"
	workspaceRoot = "[tool.uv.workspace]\nmembers = ['*']\n"
	standardSix   = "[[packages]]\nname = 'six'\nversion = '1.15.0'\n"
	pipenvSix     = `{"default": {"six": {"version": "==1.15.0"}}}`
)

func TestChoiceOfFileAndMessages(t *testing.T) {
	t.Parallel()
	const setup, choose = "setup(install_requires=['idna'])", "[tool.coflux]\nrequirements = "
	for _, c := range []struct {
		files         files
		from, message string
	}{
		{files{"pyproject.toml": needsSix, "poetry.lock": ""}, "poetry.lock", "^$"},
		{files{"pyproject.toml": needsSix, "poetry.lock": "metadata.content-hash = 'old'"}, "poetry.lock", "^poetry.lock is outdated"},
		{files{"pyproject.toml": needsSix, "poetry.lock": "metadata.content-hash = 'old'", "pdm.lock": ""}, "pdm.lock", "^poetry.lock is not used"},
		{files{"pyproject.toml": needsSix, "poetry.lock": "", "requirements.txt": ""}, "requirements.txt", `requirements = "poetry.lock"$`},
		{files{"pyproject.toml": needsSix + choose + "'pyproject.toml'", "poetry.lock": ""}, "pyproject.toml", "^poetry.lock is not used.* from pyproject.toml$"},
		{files{"pyproject.toml": needsSix, "pylock.toml": "created-by = 'pip'"}, "pylock.toml", "^pylock.toml is outdated"},
		{files{"pyproject.toml": needsSix, "pylock.toml": standardSix}, "pylock.toml", "^$"},
		{files{"Pipfile": "", "pylock.toml": standardSix}, "pylock.toml", "^$"},
		{files{"pyproject.toml": needsSix, "pylock.prod.toml": standardSix}, "pyproject.toml", `requirements = "pylock.prod.toml"$`},
		{files{"pyproject.toml": needsSix + choose + "'pylock.prod.toml'", "pylock.prod.toml": standardSix}, "pylock.prod.toml", "^$"},
		{files{"pyproject.toml": needsSix, "Pipfile.lock": pipenvSix}, "pyproject.toml", "^Pipfile.lock is not used"},
		{files{"pyproject.toml": needsSix, "Pipfile.lock": `{"default": {"app": {"file": "."}, "six": {"version": "==1"}}}`}, "Pipfile.lock", "^$"},
		{files{"pyproject.toml": needsSix, "Pipfile.lock": `{"default": {"app": {"file": "."}}}`}, "pyproject.toml", "^Pipfile.lock is not used"},
		{files{"setup.py": setup, "Pipfile.lock": "corrupt"}, "setup.py", "^Pipfile.lock is not used"},
		{files{"pyproject.toml": needsSix + choose + "'Pipfile.lock'", "Pipfile.lock": pipenvSix}, "Pipfile.lock", "^$"},
		{files{"setup.py": setup, "Pipfile.lock": pipenvSix}, "Pipfile.lock", "the packages in setup.py are not installed"},
		{files{"setup.py": setup, "Pipfile.lock": "{}"}, "setup.py", "^Pipfile.lock is not used"},
		{files{"pyproject.toml": needsSix, "../pyproject.toml": workspaceRoot, "../uv.lock": ""}, "../uv.lock", "^$"},
		{files{"pyproject.toml": needsSix, "../pyproject.toml": workspaceRoot, "../uv.lock": "", "uv.lock": ""}, "../uv.lock", "^uv.lock is not used"},
		{files{"pyproject.toml": needsSix, "../pyproject.toml": workspaceRoot, "../uv.lock": "", "requirements.txt": ""}, "requirements.txt", "^../uv.lock is not used"},
		{files{"pyproject.toml": needsSix, "../pyproject.toml": workspaceRoot + "exclude = ['./app/']", "../uv.lock": ""}, "pyproject.toml", "^$"},
		{files{"pyproject.toml": needsSix, "../pyproject.toml": "not TOML", "../uv.lock": ""}, "pyproject.toml", "^$"},
		{files{"flows.py": "", "../pyproject.toml": needsSix, "../uv.lock": ""}, "", `requirements = "../uv.lock"$`},
		{files{"pyproject.toml": choose + "'../uv.lock'", "../pyproject.toml": needsSix, "../uv.lock": ""}, "../uv.lock", "^$"},
		{files{"pyproject.toml": "tool.coflux.packages = false", "uv.lock": ""}, "", "^$"},
		{files{"pyproject.toml": needsSix + "[dependency-groups]\ndev = ['pytest']\ndocs = ['sphinx']"}, "pyproject.toml", `\(group dev\)`},
		{files{"requirements.txt": "six\r\ncoflux==0.11.0\r\n"}, "requirements.txt", "another project's package"},
		{files{"requirements.txt": "coflux-node==0.4.0"}, "requirements.txt", "^$"},
	} {
		dir := projectDir(t, c.files)
		s, from := mustFind(t, dir), ""
		messages := slices.Concat(s.UnusedLocks(dir))
		if s != nil {
			from, messages = s.From, append(messages, slices.Concat(s.Differences(environment.Spec{}, Venv{}))...)
		}
		if from != c.from || !regexp.MustCompile(c.message).MatchString(strings.Join(messages, "\n")) {
			t.Errorf("%q: got %q with %q, want %q with %s", c.files, from, messages, c.from, c.message)
		}
	}
}

func TestCorruptLockFilesAreRefused(t *testing.T) {
	t.Parallel()
	for _, name := range lockNames {
		dir := projectDir(t, files{"pyproject.toml": needsSix + "[tool.coflux]\nrequirements = '" + name + "'", name: "<<<<<<< HEAD"})
		if _, err := Find(dir); err == nil || !strings.HasPrefix(err.Error(), "read "+name) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// The hashes were written by the real tools.
func TestLockFreshness(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ file, declared, lock string }{
		poetryLock: {"pyproject.toml", needsSix, "metadata.content-hash = '7dc59822d9fbb698741eaab2724ae8c50ca76923358f143820a385c3e994f83d'"},
		pdmLock: {"pyproject.toml", "[project]\nrequires-python = '==3.11.*'\n" + `dependencies = ['requests[socks]>=2.34.2', 'lib @ file:///${PROJECT_ROOT}/../lib', 'colorama>=0.4.6; sys_platform == "win32"']`,
			"metadata.content_hash = 'sha256:8c2033f42267c18c0003a4dd11339d18e5e8a7e8f0184cee62c9907402492f70'"},
		pipenvLock: {"Pipfile", "[packages]\nSix = '*'\nlib = {path = '../lib'}\n[requires]\npython_version = '3.11'",
			`{"_meta": {"hash": {"sha256": "8b19657baf7bdfe94d2071b0a46c6e5180526644da43feb0fc6b3c443b9102f8"}}}`},
	} {
		for declared, want := range map[string]lockState{c.declared + "\n[scripts]\na = 'b'": lockCurrent, strings.Replace(c.declared, "3.1", "3.2", 1): lockOutdated} {
			if got := mustFind(t, projectDir(t, files{c.file: declared, name: c.lock})).lock.state; got != want {
				t.Errorf("%s for %q: state %d, want %d", name, declared, got, want)
			}
		}
	}
	if got, want := pythonJSON(table{"b": []any{nil, true}, "a": "<ä😀"}, " "), `{"a": "<\u00e4\ud83d\ude00", "b": [null, true]}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// An edit to a local package must reach the nodes, and any other must not resolve the packages again.
func TestLocalPackagesAffectLock(t *testing.T) {
	t.Parallel()
	const app = "[project]\nname = 'app'\ndependencies = "
	for _, declared := range []files{
		{"pyproject.toml": app + "['My_Lib']", "../pyproject.toml": workspaceRoot},
		{"pyproject.toml": app + "['My_Lib']", "../pyproject.toml": workspaceRoot, "../uv.lock": "[[package]]\nname = 'other'\nsource = { editable = 'other' }"},
		{"pyproject.toml": app + "['my-lib']\n[tool.uv.sources]\nmy-lib = [{ path = '../lib' }]"},
		{"pyproject.toml": app + "['my-lib @ file:///${PROJECT_ROOT}/../lib']"},
		{"pyproject.toml": app + "['my-lib @ {root:uri}/../lib']"},
		{"pyproject.toml": "[tool.poetry.dependencies]\nmy-lib = { path = '../lib' }"},
		{"Pipfile.lock": `{"default": {"my-lib": {"path": "../lib"}}}`},
		{"requirements.txt": "-r more.txt\n", "more.txt": "\xfe\xff\x00.\x00.\x00/\x00l\x00i\x00b"},
	} {
		maps.Copy(declared, files{"../lib/pyproject.toml": "project.name = 'my-lib'", "../other/pyproject.toml": "project.name = 'other'"})
		dir := projectDir(t, declared)
		for name, want := range map[string]bool{"../lib/x.py": true, "../lib/build/__init__.py": true, "../other/x.py": false, "x.py": false} {
			before := mustFind(t, dir)
			if changed := mustFind(t, writeFiles(t, dir, files{name: ""})).Lock != before.Lock; changed != want || before.DependsOn(dir, name) != want {
				t.Errorf("%q: %s changes the hash: %v, want %v", declared, name, changed, want)
			}
		}
	}
}

// Otherwise, the first deploy after an upgrade would update every unpinned package.
func TestLockIsAsReleased(t *testing.T) {
	t.Parallel()
	const poetry, setup = "[tool.poetry.dependencies]\nsix = '*'\n", "setup(install_requires=['six'])\n"
	for hashed, declared := range map[string]files{
		">=3.10\nsix (>=1.15.0,<2.0.0)": {"pyproject.toml": needsSix},
		"\n-r a.txt\r\nsix":             {"requirements.txt": "-r a.txt\r\n", "a.txt": "six"},
		"\n" + poetry:                   {"pyproject.toml": poetry},
		"\n" + setup + "idna":           {"setup.py": setup, "base.in": "idna"},
	} {
		if mustFind(t, projectDir(t, declared)).Lock != hashOf([]byte(hashed)) {
			t.Errorf("%q has another hash", declared)
		}
	}
}

func TestHashesOfLockFiles(t *testing.T) {
	t.Parallel()
	packages := []lockedPackage{{name: "six", version: "1", hashes: []string{"sha256:good"}}, {name: "old", version: "1", hashes: []string{"md5:ab"}}}
	for _, c := range []struct {
		state              lockState
		name, version, key string
		allowed            bool
	}{
		{lockCurrent, "six", "1", "good", true}, {lockCurrent, "six", "1", "bad", false}, {lockCurrent, "six", "2", "new", false},
		{lockCurrent, "old", "1", "any", true}, {lockOutdated, "six", "1", "bad", false}, {lockOutdated, "six", "2", "new", true},
	} {
		if err := lockHashes("x.lock", &lockFile{state: c.state, packages: packages}).verify(c.name, c.version, Wheel{Key: c.key}); (err == nil) != c.allowed {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestPathOrder(t *testing.T) {
	t.Parallel()
	spec := environment.Spec{Blobs: []string{"a", "b"}, Names: []string{"uv.whl", "six.whl"}, Targets: []environment.Target{{Wheels: []int{1}}}}
	added, err := AddPathOrder(&spec)
	if again, _ := AddPathOrder(&spec); err != nil || len(added) != 1 || len(again) != 0 || spec.Packages() != 1 || !slices.Equal(spec.Targets[0].Wheels, []int{1, 2}) {
		t.Fatalf("%+v %v", spec, err)
	}
	dir := writeFiles(t, t.TempDir(), files{"order.whl": string(added[0].content), "code/a.py": "", "venv/a.py": "", "venv/b.py": "", "venv/csv.py": "", "venv/sitecustomize.py": "",
		"code2/a.py": "", "code2/b.py": "", "code2/c.py": "", "code2/sitecustomize.py": ""})
	cmd := exec.Command("python3", "-S", "-c", `import site, zipfile
zipfile.ZipFile("order.whl").extractall("venv")
site.addsitedir("venv")
import a, b, c, sitecustomize
from csv import reader
print(*(m.__file__.split("/")[-2] for m in (a, b, c, sitecustomize)))`)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "COFLUX_DEPLOYED="+dir+"/code", "PYTHONPATH="+dir+"/code:"+dir+"/code2")
	if out, err := cmd.CombinedOutput(); string(out) != "code venv code2 code2\n" {
		t.Errorf("%s %v", out, err)
	}
}

func TestLockThatIsDeployedAsItIsAllowsNoOtherFile(t *testing.T) {
	t.Parallel()
	s := mustFind(t, projectDir(t, files{"Pipfile.lock": `{"default": {"six": {"version": "==1", "hashes": ["sha256:good"]}}}`}))
	r, err := s.request(t.Context(), uvTool{dir: s.dir}, newSourceBuilder(uvTool{}, t.TempDir()), environment.Target{})
	if err != nil || r.hashes.verify("six", "1+local", Wheel{Key: "bad"}) == nil {
		t.Errorf("another file passes: %v", err)
	}
}

func TestPoetrySources(t *testing.T) {
	t.Setenv("UV_INDEX", "")
	t.Setenv("REGISTRY_USER", "ci")
	const extra = "[[tool.poetry.source]]\nname = 'extra'\nurl = 'https://${REGISTRY_USER}:pa$word@a.example'\npriority = 'supplemental'\n"
	for text, want := range map[string]string{
		extra: "[{extra https://ci:pa$word@a.example}] [--index-strategy unsafe-best-match]",
		extra + "[[tool.poetry.source]]\nname = 'own'\nurl = 'https://b.example'": "[{own https://b.example} {extra https://ci:pa$word@a.example}] []",
	} {
		p, err := readPyproject(projectDir(t, files{"pyproject.toml": text}))
		var r request
		if r.addPoetrySources(p); err != nil || fmt.Sprint(r.indexes, r.args) != want {
			t.Errorf("got %v %v (%v), want %s", r.indexes, r.args, err, want)
		}
	}
}
