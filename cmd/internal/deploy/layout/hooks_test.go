package layout

import (
	"os"
	"testing"
	"testing/fstest"
)

func TestHasBuildHook(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		pyproject, setup string
		want             bool
	}{
		{"", "", false},
		{"[tool.hatch.build.hooks.custom]", "", true},
		{"[tool.hatch.build.hooks.vcs]", "", false},
		{"[tool.hatch.build.targets.wheel.hooks.mypyc]\nenable-by-default = false", "", false},
		{"[tool.hatch.build.hooks.custom]\n[tool.uv]\npackage = false", "", false},
		{"[tool.poetry.build]\nscript = 'build.py'", "", true},
		{"[tool.poetry.build]\ngenerate-setup-file = false", "", false},
		{"[tool.pdm.build]\ncustom-hook = 'hook.py'", "", true},
		{"[tool.setuptools.cmdclass]\nbuild_py = 'hook.Build'", "", true},
		{"", "setup(cmdclass={'build_py': Build})", true},
		{"", "setup(cmdclass=dict(build=Build))", true},
		{"", "setup(cmdclass={'test': Test, 'build_sphinx': Docs})", false},
		{"", "setup(cmdclass=versioneer.get_cmdclass())", false},
	} {
		dir := t.TempDir()
		if err := os.CopyFS(dir, fstest.MapFS{
			"pyproject.toml": {Data: []byte("[project]\nname = 'shop'\n[build-system]\n" + c.pyproject)},
			"setup.py":       {Data: []byte("from setuptools import setup\n" + c.setup)},
		}); err != nil {
			t.Fatal(err)
		}
		if got := Read(dir).HasBuildHook(); got != c.want {
			t.Errorf("%s%s: got %v", c.pyproject, c.setup, got)
		}
	}
}
