package resolve

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/coflux-mesh/coflux/node/code/environment"
)

func TestCheckExtras(t *testing.T) {
	t.Parallel()
	const (
		extras   = "[project]\nname = 'shop'\n[project.optional-dependencies]\n"
		xls      = extras + "xls = ['xlrd']\n"
		refused  = `^\.venv has the project's extras \[xls\]`
		accepted = "^<nil>$"
	)
	spec := environment.Spec{
		Names:   []string{"six-1-py3-none-any.whl"},
		Targets: []environment.Target{{Wheels: []int{0}}},
	}
	for name, c := range map[string]struct{ pyproject, metadata, want string }{
		"installed":        {xls + "pdf = ['xlrd', 'pypdf']\nall = ['xlrd']", "", refused},
		"with a marker":    {extras + `xls = ['xlrd; os_name == "posix"', 'pywin32; os_name == "nt"']`, "", refused},
		"other versions":   {xls + "oldest = ['xlrd ==1.0']", "", refused},
		"outdated":         {extras + "xls = ['xlrd>=3']", "", refused},
		"Poetry":           {"[tool.poetry.extras]\nxls = ['xlrd']", "", refused},
		"setup.py":         {"", "Requires-Dist: xlrd>=2; extra == \"xls\"\n", refused},
		"only collective":  {extras + "all = ['xlrd']", "", `extras \[all\]`},
		"development":      {extras + "dev = ['xlrd']\nintegration_tests = ['xlrd']\nall = ['shop[dev]']", "", accepted},
		"deployed anyway":  {extras + "old = ['six']", "", accepted},
		"excluded":         {xls + "[tool.coflux]\nexclude-extras = ['XLS']", "", accepted},
		"excluded package": {xls + "[tool.coflux]\nexclude-packages = ['xlrd']", "", accepted},
		"included":         {xls + "io = ['shop[xls]']\n[tool.coflux]\nextras = ['io']", "", accepted},
		"node's packages":  {xls + "[tool.coflux]\npackages = false", "", accepted},
		"misspelled":       {xls + "[tool.coflux]\nextras = ['xsl']", "", `has "xsl", but`},
	} {
		const installed = ".venv/lib/python3.12/site-packages/"
		dir := projectDir(t, files{
			"pyproject.toml":                        c.pyproject,
			installed + "xlrd-2.dist-info/METADATA": "",
			installed + "six-1.dist-info/METADATA":  "",
		})
		err := readVenv(dir, dir+"/.venv").CheckExtras(dir, c.metadata, spec)
		if !regexp.MustCompile(c.want).MatchString(fmt.Sprint(err)) {
			t.Errorf("%s: got %v, want %s", name, err, c.want)
		}
	}
}
