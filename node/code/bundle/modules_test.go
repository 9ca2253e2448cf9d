package bundle

import (
	"path/filepath"
	"slices"
	"testing"
)

func TestModulesThatImportCoflux(t *testing.T) {
	dir := project(t, map[string]string{
		"a.py": "from coflux import task", "b.py": "import os, coflux as cf", "c.py": "import coflux.aio", "no.py": "# import coflux", "other.py": "import coflux_tools",
		"within.py": "def f():\n    from coflux import task", "my-script.py": "import coflux", "my-tool.py": "import os", "old-jobs/2024 a.py": "import coflux", "tests/my-helper.py": "import coflux", ".ci/my-job.py": "import coflux",
		"test_a.py": "import coflux", "tests/helper.py": "import coflux", "conftest.py": "import coflux",
		"src/shop/__init__.py": "import coflux", "src/shop/flows.py": "from coflux import workflow", "src/shop/__main__.py": "import coflux", "notes.txt": "import coflux",
	})
	b, err := Pack(dir, Options{})
	if err != nil {
		t.Fatal(err)
	}
	found, misnamed, err := Layout{}.Modules(dir, b.Files)
	var got []string
	for _, m := range found {
		got = append(got, m.Name)
	}
	if want := []string{"a", "b", "c", "shop", "shop.flows", "within"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%v %v, want %v", got, err, want)
	}
	want := []MisnamedFile{
		{File: "my-script.py", Suggested: "my_script.py"},
		{File: "old-jobs/2024 a.py", Suggested: "old_jobs/_2024_a.py"},
	}
	if !slices.Equal(misnamed, want) {
		t.Errorf("%v, want %v", misnamed, want)
	}
	if path := SearchPath(dir); !slices.Equal(path, []string{dir, filepath.Join(dir, "src")}) {
		t.Errorf("unexpected search path %v", path)
	}
	if dir := project(t, map[string]string{"src/__init__.py": "import coflux"}); len(SearchPath(dir)) != 1 {
		t.Errorf("src is a package, not a source root: %v", SearchPath(dir))
	}
}

// Deploy may skip a broken module that uses a client, so every form of the decorators must be found.
func TestModulesThatUseDecorators(t *testing.T) {
	for source, want := range map[string]bool{
		"import coflux\n@coflux.task\ndef f(): pass":             true,
		"import coflux as cf\nf = cf.workflow (g)":               true,
		"from coflux import Client, workflow as flow":            true,
		"from coflux import (\n    Client,\n    task as job,\n)": true,
		"from coflux import *":                                   true,
		"import coflux\ntask = Task.objects.get()":               false,
		"from coflux import Client\nfrom shop import workflow":   false,
	} {
		found, _, err := Layout{}.Modules(project(t, map[string]string{"m.py": source}), []string{"m.py"})
		if err != nil || len(found) != 1 || found[0].UsesDecorators != want {
			t.Errorf("%q: %+v, %v", source, found, err)
		}
	}
}
