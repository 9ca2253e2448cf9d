package pyexec

import (
	"os"
	"path/filepath"
	"testing"
)

// Machines have the same code if the sources and their locations in the search path are equal,
// regardless of modification times.
func TestModuleFilesDigest(t *testing.T) {
	t.Parallel()
	digest := func(index, source string) string {
		t.Helper()
		dir := t.TempDir()
		for name, text := range map[string]string{"index.json": `{"modules":{` + index + `}}`, "0.py": source, "0.code": t.Name()} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		return (&discoveredModule{snapshot: dir}).computeFilesDigest()
	}
	first := digest(`"shop":["/a/shop.py",false,0,1]`, "x = 1")
	if first == "" || digest(`"shop":["/b/shop.py",false,0,2]`, "x = 1") != first {
		t.Error("the same file has a different digest on another machine")
	}
	for _, other := range []string{digest(`"shop":["/a/shop.py",false,0,1]`, "x = 2"), digest(`"shop":["/a/shop/__init__.py",true,0,1]`, "x = 1"), digest(`"sale":["/a/sale.py",false,0,1]`, "x = 1")} {
		if other == first || other == "" {
			t.Error("different sources have the same digest")
		}
	}
}
