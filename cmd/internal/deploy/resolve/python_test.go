package resolve

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/code/environment"
)

func TestAllows(t *testing.T) {
	t.Parallel()
	for constraint, want := range map[string]string{
		"": "3.9.1 3.10.0 3.11.7 4.0", ">=3.10": "3.10.0 3.11.7 4.0", ">= 3.9, <3.12,!=3.10.*": "3.9.1 3.11.7", "==3.10": "3.10.0", "==3.11.*": "3.11.7", "<=3.10": "3.9.1 3.10.0",
		">3.10": "3.11.7 4.0", "~=3.10": "3.10.0 3.11.7", "~=3.11.2": "3.11.7", "^3.10": "3.10.0 3.11.7", "~3.9": "3.9.1", "3.11.*": "3.11.7", "(>=3.10.0a1)": "3.10.0 3.11.7 4.0",
		"~3.9 || ^4": "3.9.1 3.10.0 3.11.7 4.0",
	} {
		var got []string
		for _, version := range []string{"3.9.1", "3.10.0", "3.11.7", "4.0"} {
			if allows(constraint, version) {
				got = append(got, version)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q allows %v, want %s", constraint, got, want)
		}
	}
}

func TestProjectPython(t *testing.T) {
	t.Parallel()
	machine := func(name string, versions ...string) Machine {
		return Machine{Name: name, Pythons: environment.Targets(versions, "", ""), Finds: strings.HasPrefix(name, "node")}
	}
	machines := []Machine{machine("node a", "3.13.0", "3.14.1t", "3.12.4", "3.11.7"), machine("node b", "3.13.1", "3.11.2"), machine("worker c", "3.11.9")}
	const venv = ".venv/lib/python3.12/site-packages/x"
	requires := func(versions string) string { return "[project]\nrequires-python = '" + versions + "'" }
	for name, c := range map[string]struct {
		files                    files
		deployed, used, warnings string
	}{
		"nothing":           {files{}, "", "3.13.0 3.13.1 3.11.9", "^$"},
		"version file":      {files{versionFile: "\ufeff# pinned\r\ncpython@3.11.4\r\n", venv: ""}, "3.13", "3.11.7 3.11.2 3.11.9", "^$"},
		"UTF-16":            {files{versionFile: "\xff\xfe3\x00.\x001\x001\x00\r\x00\n\x00"}, "", "3.11.7 3.11.2 3.11.9", "^$"},
		"environment":       {files{venv: ""}, "", "3.12.4 3.13.1 3.11.9", `^.*3.12 \(.venv\), but node b can use only Python 3.13. Run 'uv python install 3.12'.*\n.*worker c can use only Python 3.11. Start it with --python`},
		"on Windows":        {files{"venv/pyvenv.cfg": "version = 3.11.4\r\n"}, "", "3.11.7 3.11.2 3.11.9", "^$"},
		"free-threaded":     {files{versionFile: "3.14t"}, "", "3.14.1t 3.13.1 3.11.9", "uv python install 3.14t"},
		"checkout in CI":    {files{}, "3.11", "3.11.7 3.11.2 3.11.9", "^$"},
		"all allowed":       {files{"pyproject.toml": requires(">=3.10")}, "", "3.13.0 3.13.1 3.11.9", "^$"},
		"upper bound":       {files{"pyproject.toml": requires("<3.13")}, "3.13", "3.11.7 3.11.2 3.11.9", "^$"},
		"patch release":     {files{"pyproject.toml": requires("~=3.11.5")}, "", "3.11.7 3.13.1 3.11.9", "^the project requires Python ~=3.11.5, but node b can use only Python 3.13.1"},
		"none installed":    {files{"pyproject.toml": requires(">=3.15")}, "", "3.13.0 3.13.1 3.11.9", "uv python install 3.15"},
		"too old":           {files{versionFile: "3.8.10"}, "", "3.13.0 3.13.1 3.11.9", "^the project uses Python 3.8 .* 3.10 or later[^\n]*$"},
		"contradiction":     {files{versionFile: "3.10", "pyproject.toml": requires(">=3.11")}, "", "3.13.0 3.13.1 3.11.9", "^Python 3.10 .* is not used[^\n]*$"},
		"other interpreter": {files{versionFile: "pypy3.11"}, "", "3.13.0 3.13.1 3.11.9", `^.python-version is ignored, because "pypy3.11"`},
	} {
		dir := projectDir(t, c.files)
		python := FindPython(dir, nil, FindVenv(t.Context(), dir, nil)).Complete(machines, c.deployed)
		var used []string
		for _, m := range machines {
			used = append(used, python.On(m).Version())
		}
		warnings := strings.Join(python.Warnings(machines, ""), "\n")
		if strings.Join(used, " ") != c.used || !regexp.MustCompile(c.warnings).MatchString(warnings) {
			t.Errorf("%s: uses %v with %q, want %s with %s", name, used, warnings, c.used, c.warnings)
		}
	}
}

func TestComparisonWithDeclaredAndInstalledPackages(t *testing.T) {
	t.Parallel()
	const installed = ".venv/lib/python3.12/site-packages/"
	for name, c := range map[string]struct {
		files          files
		wheel, warning string
	}{
		"same":             {files{"pyproject.toml": needsSix, installed + "six-1.16.0.dist-info/METADATA": ""}, "six-1.16.0", "^$"},
		"other version":    {files{"pyproject.toml": needsSix, installed + "Six-1.15.0.dist-info/METADATA": ""}, "six-1.16.0", `than .venv: six 1.16.0 \(installed: 1.15.0\)`},
		"editable":         {files{"pyproject.toml": needsSix, installed + "six-1.15.0.dist-info/direct_url.json": ""}, "six-1.16.0", "^$"},
		"only tools":       {files{"pyproject.toml": needsSix, "requirements.txt": "pytest"}, "pytest-9", "^requirements.txt is deployed instead .* lacks six"},
		"conflict":         {files{"pyproject.toml": needsSix, "requirements.txt": "six"}, "six-2.1", `gives six 2.1 \(required: >=1.15.0,<2.0.0\)`},
		"chosen subset":    {files{"pyproject.toml": needsSix + "[tool.coflux]\nrequirements = 'jobs.txt'", "jobs.txt": "idna"}, "idna-3", "^$"},
		"without packages": {files{"requirements.txt": "# none"}, "", "^requirements.txt has no packages"},
	} {
		dir := projectDir(t, c.files)
		s := mustFind(t, dir)
		spec := environment.Spec{From: s.From}
		if c.wheel != "" {
			spec.Names, spec.Targets = []string{c.wheel + "-py3-none-any.whl"}, []environment.Target{{Wheels: []int{0}}}
		}
		warnings := slices.Concat(s.Differences(spec, FindVenv(t.Context(), dir, s)))
		if !regexp.MustCompile(c.warning).MatchString(strings.Join(warnings, "\n")) {
			t.Errorf("%s: %q, want %s", name, warnings, c.warning)
		}
	}
}

// An active environment may belong to another project.
func TestActiveEnvironment(t *testing.T) {
	t.Setenv("VIRTUAL_ENV", writeFiles(t, t.TempDir(), files{"lib/python3.12/site-packages/six-1.15.0.dist-info/METADATA": ""}))
	for requirements, want := range map[string]string{"six>=1\n-r more.txt": "3.12", "six\nidna": "", "": ""} {
		dir := projectDir(t, files{"requirements.txt": requirements})
		if got := FindVenv(t.Context(), dir, mustFind(t, dir)).python; got != want {
			t.Errorf("%q: Python %q, want %q", requirements, got, want)
		}
	}
}

func TestInstalledVersionsNeverDowngradeADeployment(t *testing.T) {
	t.Parallel()
	deployed := environment.Spec{Names: []string{"a-2.0-py3-none-any.whl", "b-2.0-py3-none-any.whl", "c-2.0-py3-none-any.whl"}, Targets: []environment.Target{{Wheels: []int{0, 1, 2}}}}
	got := Venv{packages: map[string]string{"a": "1.0", "b": "10.0"}}.preferences(deployed)
	if len(got) != 2 || got["a"] != "2.0" || got["b"] != "10.0" {
		t.Error(got)
	}
}
