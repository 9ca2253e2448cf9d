package contract

import (
	"io/fs"
	"os"
	"path"
	"strings"
	"testing"
	"testing/fstest"
)

func TestSaveStoresEachLineOnce(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	err := os.CopyFS(root, fstest.MapFS{
		".ci/baseline":           {Data: []byte("a\nb\nc\n")},
		Dir + "/differences.txt": {},
	})
	if err != nil {
		t.Fatal(err)
	}
	newest := Transcript{{"run", Properties{"id": "string", "status": "2"}}, {"list", nil}}
	for _, step := range []struct {
		commit   string
		recorded Transcript
	}{
		{"a", Transcript{{"run", Properties{"id": "string", "status": "1"}}, {"dropped", nil}, {"list", nil}}},
		{"b", newest},
		{"c", newest},
		{"b", newest}, // recording a commit again changes nothing
	} {
		if err := Save(root, step.commit, map[string]Transcript{"scenario": step.recorded}); err != nil {
			t.Fatal(err)
		}
	}

	repository := os.DirFS(root)
	for commit, want := range map[string]string{"a": "run\n  status: 1\ndropped\n", "b": "", "c": newest.String()} {
		got, _ := fs.ReadFile(repository, path.Join(Dir, commit, "scenario.txt"))
		if string(got) != want {
			t.Errorf("%s has the recording %q, want %q", commit, got, want)
		}
	}
	current := Transcript{{"run", Properties{"status": "2"}}, {"list", nil}}
	err = Check(repository, "scenario", current.Lookup)
	for _, want := range []string{"a | scenario | run | status: 1 -> 2", "a | scenario | dropped | gone", "c | scenario | run | id: string -> gone"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
