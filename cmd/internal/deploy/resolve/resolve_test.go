package resolve

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestUvPlatformNames(t *testing.T) {
	for platform, want := range map[string]string{
		"x86_64 glibc 2.36": "x86_64-manylinux_2_36", "x86_64 glibc 2.30": "x86_64-manylinux_2_28", "aarch64 glibc 2.99": "aarch64-manylinux_2_40",
		"arm64 macos 15": "aarch64-apple-darwin", "x86_64 macos 12": "x86_64-apple-darwin", "x86_64 macos": "x86_64-apple-darwin",
		"x86_64 musl": "x86_64-unknown-linux-musl", "x86_64 glibc 2.12": "the C library 2.12 is too old", "armv7l glibc 2.36": "architecture armv7l", "": "architecture unknown",
	} {
		got, err := uvPlatform(platform)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%q: %s", platform, got)
		}
	}
}

func TestFindDependencyDeclarations(t *testing.T) {
	const pyproject = "[project]\nname = 'x'\nrequires-python = '>=3.11'\n"
	for name, c := range map[string]struct {
		files map[string]string
		want  string
	}{
		"no dependencies":   {map[string]string{"pyproject.toml": pyproject}, "nil"},
		"pyproject":         {map[string]string{"pyproject.toml": pyproject + "dependencies = ['six']"}, "pyproject.toml >=3.11"},
		"requirements":      {map[string]string{"pyproject.toml": pyproject + "dependencies = ['six']", "requirements.txt": "six"}, "requirements.txt >=3.11"},
		"lock":              {map[string]string{"requirements.txt": "six", "uv.lock": "version = 1"}, "uv.lock "},
		"poetry":            {map[string]string{"pyproject.toml": "[tool.poetry.dependencies]\npython = '^3.11'\nsix = '*'"}, "pyproject.toml "},
		"bare poetry":       {map[string]string{"pyproject.toml": "[tool.poetry.dependencies]\npython = '^3.11'"}, "nil"},
		"dynamic":           {map[string]string{"pyproject.toml": pyproject + "dynamic = ['version', 'dependencies']"}, "pyproject.toml >=3.11"},
		"setup.py":          {map[string]string{"setup.py": "setup(\n  install_requires=['six'])"}, "setup.py "},
		"setup.cfg":         {map[string]string{"setup.py": "setup()", "setup.cfg": "[options]\ninstall_requires =\n  six"}, "setup.cfg "},
		"pipenv":            {map[string]string{"Pipfile": "", "Pipfile.lock": "{}"}, "Pipfile.lock "},
		"not locked":        {map[string]string{"Pipfile": ""}, "Pipfile lists the project's packages, but its format is not supported"},
		"UTF-16":            {map[string]string{"requirements.txt": "\xff\xfes\x00i\x00x\x00"}, "requirements.txt "},
		"conda":             {map[string]string{"environment.yml": ""}, "environment.yml lists the project's packages, but its format is not supported"},
		"packages disabled": {map[string]string{"environment.yml": "", "pyproject.toml": "[tool.coflux]\npackages = false"}, "nil"},
		"byte order mark":   {map[string]string{"x.py": "\ufeff# /// script\r\n# dependencies = ['six']\r\n# ///\r\n"}, "x.py "},
		"script":            {map[string]string{"x.py": "#!/usr/bin/python\n# /// script\n# requires-python = '>=3.12'\n# dependencies = [\n#   'six',\n# ]\n# ///\nimport six"}, "x.py >=3.12"},
		"no script":         {map[string]string{"x.py": "# /// script\n# ///\n"}, "nil"},
	} {
		dir := t.TempDir()
		for file, content := range c.files {
			if err := os.WriteFile(filepath.Join(dir, file), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		s, err := Find(dir)
		if c.files["x.py"] != "" {
			s, err = FindInScript(dir, "x.py")
		}
		got := "nil"
		if s != nil {
			got = s.From + " " + s.requiresPython
		}
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s: %q %v, want %q", name, got, err, c.want)
		}
	}
}

func TestFilesReferencedByRequirementsAffectLock(t *testing.T) {
	for line, file := range map[string]string{"-r more.txt": "more.txt", "./lib": "lib/x.py", "-e ./lib ; python_version > '3'": "lib/x.py", "-e .": "pyproject.toml", ".[gpu]": "setup.py", "six": ""} {
		dir, locks := t.TempDir(), map[string]bool{}
		for _, content := range []string{"#1", "#2", "#2"} {
			for name, text := range map[string]string{"requirements.txt": line + "\n", "more.txt": "", "pyproject.toml": "", "setup.py": "", file: content} {
				if name == "" {
					continue
				}
				if err := errors.Join(os.MkdirAll(filepath.Join(dir, "lib"), 0o700), os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600)); err != nil {
					t.Fatal(err)
				}
			}
			s, err := Find(dir)
			if err != nil {
				t.Fatal(err)
			}
			locks[s.Lock] = true
		}
		if want := min(2, 1+len(file)); len(locks) != want {
			t.Errorf("%s: %d different environments, want %d", line, len(locks), want)
		}
	}
}

// Dynamic dependencies, which only a build can determine, may be declared in other files, so a
// change to those files counts as a change to the packages.
func TestBuildInputsAffectLock(t *testing.T) {
	t.Parallel()
	dir, locks := t.TempDir(), map[string]bool{}
	for _, text := range []string{"six", "six", "humanize"} {
		for name, text := range map[string]string{"pyproject.toml": "[project]\nname = 'x'\ndynamic = ['dependencies']", "base.in": text, "x.py": strings.Repeat("#", len(locks))} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		s, err := Find(dir)
		if err != nil {
			t.Fatal(err)
		}
		locks[s.Lock] = true
	}
	if len(locks) != 2 {
		t.Errorf("%d different environments, want 2", len(locks))
	}
}

// Datasets next to the code are not copied before a build.
func TestShouldCopy(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name         string
		size, copied int64
		want         bool
	}{
		{"data/1.png", 1000, 0, true}, {"model.bin", maxSource + 1, 0, false}, {"data/2.png", 1000, maxCopied + 1, false}, {"src/shop/__init__.py", 10, maxCopied + 1, true}, {"VERSION", 10, maxCopied + 1, true},
	} {
		if got := shouldCopy(c.name, c.size, c.copied); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}
