package layout

import (
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/code/bundle"
)

type files = map[string]string

const (
	flow      = "import coflux\n"
	shop      = "[project]\nname = 'shop'\nversion = '1.4'\n[build-system]\nrequires = []\n"
	workspace = "[tool.uv.workspace]\nmembers = ['*']\nexclude = ['./skipped']\n"
)

func write(t *testing.T, contents files) *Project {
	dir := t.TempDir()
	for name, text := range contents {
		file := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return Read(dir)
}

func moduleNames(t *testing.T, contents files, served ...string) string {
	p, list := write(t, contents), slices.Sorted(maps.Keys(contents))
	l, _ := p.Sources(list, served)
	modules, _, err := l.Modules(p.dir, list)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, m := range modules {
		names = append(names, m.Name)
	}
	return strings.Join(names, " ")
}

func TestDeclaredSources(t *testing.T) {
	for text, file := range (files{
		"[tool.setuptools.packages.find]\nwhere = ['lib']":             "pyproject.toml",
		"[tool.setuptools]\npackage-dir = {'' = './lib/'}":             "pyproject.toml",
		"[tool.setuptools]\npackage-dir = {shop = 'lib/shop'}":         "pyproject.toml",
		"[tool.hatch.build.targets.wheel]\npackages = ['lib/shop/']":   "pyproject.toml",
		"[tool.hatch.build]\nsources = ['lib', '..', 7]":               "pyproject.toml",
		"[tool.hatch.build.sources]\n'lib/shop' = 'shop'":              "pyproject.toml",
		"[tool.poetry]\npackages = [{include = 'shop', from = 'lib'}]": "pyproject.toml",
		"[[tool.poetry.packages]]\nfrom = 'lib'":                       "pyproject.toml",
		"[tool.pdm.build]\npackage-dir = 'lib'":                        "pyproject.toml",
		"[tool.uv.build-backend]\nmodule-root = 'lib'":                 "pyproject.toml",
		"[options]\npackage_dir =\n    = lib\npackages = find:":        "setup.cfg",
		"from setuptools import setup\nsetup(package_dir={'': 'lib'})": "setup.py",
	}) {
		contents := files{file: text, "lib/shop/flows.py": flow}
		if got := moduleNames(t, contents); got != "shop.flows" {
			t.Errorf("%q serves %s", text, got)
		}
		if got := moduleNames(t, contents, "lib.shop.flows"); got != "lib.shop.flows" {
			t.Errorf("%q renames a served module to %s", text, got)
		}
		contents["main.py"] = "from lib.shop import flows"
		if got := moduleNames(t, contents); got != "lib.shop.flows" {
			t.Errorf("%q renames an imported module to %s", text, got)
		}
		if got := moduleNames(t, contents, "shop.flows"); got != "shop.flows" {
			t.Errorf("%q lets an import rename a served module to %s", text, got)
		}
	}
}

func TestModuleNames(t *testing.T) {
	for want, contents := range map[string]files{
		"shop.hyphen":   {"a-b/pyproject.toml": shop, "a-b/src/shop/hyphen.py": flow},
		"shop.flat":     {"shop/pyproject.toml": shop, "shop/noxfile.py": "", "shop/shop/__init__.py": "", "shop/shop/flat.py": flow + "import shop"},
		"shop.renamed":  {"a/pyproject.toml": shop + "[tool.setuptools.package-dir]\nshop = 'lib'", "a/lib/renamed.py": flow},
		"app.main":      {"app/pyproject.toml": "[project]\nname = 'app'", "app/main.py": flow},
		"b.main main":   {"a/pyproject.toml": shop, "a/main.py": flow, "b/pyproject.toml": shop, "b/main.py": flow},
		"skipped.a":     {"skipped/pyproject.toml": shop, "skipped/a.py": flow},
		"native.src.a":  {"native/pyproject.toml": shop + "build-backend = 'maturin'", "native/src/a.py": flow},
		"etl.a nightly": {"code/nightly.py": flow, "code/etl/a.py": flow, "test/b.py": flow},
		"code.a src.b":  {"code/__init__.py": "", "code/a.py": flow, "src/__init__.py": "", "src/b.py": flow},
	} {
		contents["pyproject.toml"] = workspace
		for _, served := range [][]string{nil, strings.Fields(want)} { // the second deploy agrees
			if got := moduleNames(t, contents, served...); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	}
}

func TestUnrelatedMembersShadowNothing(t *testing.T) {
	contents := files{"pyproject.toml": workspace, "web-app/pyproject.toml": "", "web-app/redis.py": "", "job-app/pyproject.toml": "", "job-app/run.py": flow,
		"mail/pyproject.toml": shop, "mail/email.py": "", "core/pyproject.toml": shop}
	if l, _ := write(t, contents).Sources(slices.Sorted(maps.Keys(contents)), nil); !slices.Equal(l.Path, []string{"core", "job-app"}) {
		t.Errorf("the search path has %q", l.Path)
	}
}

func TestNeighbors(t *testing.T) {
	p := write(t, files{
		"scripts/run.py":    "import os, common as c, secrets, utils # import unused\n'''\nimport unused\n'''",
		"scripts/common.py": "def f():\n    from helpers.db import (\n a, # b\n c)", "scripts/helpers/db.py": "try: import deep\nexcept: pass",
		"scripts/deep.py": "", "scripts/unused.py": "", "scripts/secrets.py": "", "scripts/utils.py": "", "utils.py": "",
		"shop/__init__.py": "", "shop/flows.py": "import celery, email\nfrom . import models", "shop/celery.py": "from celery import Celery", "shop/email.py": "", "shop/models.py": "",
		"src/__init__.py": "", "src/a.py": "import b", "src/b.py": "",
	})
	var l bundle.Layout
	var warnings []string
	l.Neighbors, warnings = p.Neighbors(l, []string{"scripts.run", "shop", "src.a", "missing"})
	l.LeftOut = p.LeftOut(l, []string{"src/a.py"})
	if got, want := Encode(l), `{"neighbors":{"scripts":["common","helpers","deep"],"src":["b"]},"leftOut":{"b":"src/b.py"}}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if len(warnings) != 2 || !strings.Contains(warnings[0], "secrets from the standard library") || !strings.Contains(warnings[1], "utils from utils.py") {
		t.Errorf("warnings: %q", warnings)
	}
}

func TestDeclaredMetadata(t *testing.T) {
	for text, want := range (files{
		shop + "[project.entry-points.'a.b']\nc = 'd:e'":                     "Version: 1.4\n[a.b]\nc = d:e\n",
		"[tool.poetry]\nname = 'shop'\nversion = '2'\nscripts = {c = 'd:e'}": "Version: 2\n[console_scripts]\nc = d:e\n",
		shop + "[tool.uv]\npackage = false":                                  "",
		"[project]\nname = 'shop'\nversion = '1'":                            "",
	}) {
		found, warnings := write(t, files{"pyproject.toml": text, "setup.py": "drop_tables()"}).Metadata(t.Context(), nil)
		if _, got, _ := strings.Cut(found["shop.dist-info/METADATA"]+found["shop.dist-info/entry_points.txt"], "Name: shop\n"); got != want || warnings != nil {
			t.Errorf("%q: %q, %q", text, found, warnings)
		}
	}
}

func TestDynamicMetadata(t *testing.T) {
	if _, err := exec.LookPath("uv"); err != nil {
		t.Skip("uv is not installed")
	}
	t.Setenv("UV_CACHE_DIR", t.TempDir())
	for body, want := range (files{
		`os.mkdir(out + "/a"); open(out + "/a/METADATA", "w").write("Name: shop\nVersion: 3"); return "a"`: "Version: 3",
		`raise LookupError("no tag")`: "LookupError: no tag",
	}) {
		found, warnings := write(t, files{
			"pyproject.toml": strings.Replace(shop, "version = '1.4'", "dynamic = ['version']", 1) + "build-backend = 'own'\nbackend-path = ['.']",
			"own.py":         "import os\ndef prepare_metadata_for_build_wheel(out): " + body,
		}).Metadata(t.Context(), nil)
		if got := found["shop.dist-info/METADATA"] + strings.Join(warnings, ""); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestLocalPathPrefersInstalledCopy(t *testing.T) {
	p := write(t, files{"src/bikes/flows.py": "", "src/installed.py": "", "main.py": ""})
	for module, want := range map[string]int{"bikes.flows": 2, "bikes@venv": 0, "main": 1, "installed": 1} {
		got, _, err := p.LocalPath(t.Context(), []string{module}, t.TempDir(), func([]string) []string { return []string{"installed"} })
		if err != nil || len(got) != want {
			t.Errorf("%s has the path %q (%v), want %d directories", module, got, err, want)
		}
	}
}

func TestOutdatedVersionsAreNamed(t *testing.T) {
	t.Parallel()
	const setup = "from setuptools import setup\nsetup(use_scm_version={'write_to': 'shop/_version.py'})"
	const installed = ".venv/lib/python3.13/site-packages/shop-1.0.dist-info/METADATA"
	for want, contents := range map[string]files{
		"":                             {"setup.py": setup, "shop/_version.py": "version = '2.0'"},
		"shop/_version.py is deployed": {"setup.py": setup, "shop/_version.py": "version = '1.0'"},
		"still reports 1.0":            {"setup.py": setup, installed: "Version: 1.0"},
	} {
		if got := write(t, contents).members[0].metadataDifference("shop", metadata{core: "Version: 2.0"}); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestOnlyUsedAndCompleteSourcesAreOnThePath(t *testing.T) {
	t.Parallel()
	project := func(name, dependencies string) string {
		return "[build-system]\n[project]\nversion = '1'\nname = '" + name + "'\ndependencies = [" + dependencies + "]\n"
	}
	contents := files{
		"pyproject.toml": project("root", "'Core>=1'") + workspace + "[tool.coflux]\nmodules = ['flows']", "flows.py": flow, "code/demo.py": flow,
		"core/pyproject.toml": project("core", "'api'"), "core/src/core.py": "",
		"api/pyproject.toml": project("api", ""), "api/src/api.py": "",
		"web/pyproject.toml": project("web", ""), "web/redis.py": "",
	}
	deployed := slices.Sorted(maps.Keys(contents))
	contents["api/src/api_pb2.py"], contents["core/src/__pycache__/core.pyc"] = "", ""
	p := write(t, contents)
	p.HasWheels = true
	if l, _ := p.Sources(deployed, p.listed); !slices.Equal(l.Path, []string{"core/src"}) {
		t.Errorf("the path is %q", l.Path)
	}
	generated, _ := p.Metadata(t.Context(), nil)
	if p.RemoveUnusedMetadata(generated, deployed, p.listed); generated["web.dist-info/METADATA"] != "" || generated["api.dist-info/METADATA"] == "" {
		t.Errorf("the metadata is %q", generated)
	}
}
