package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestGitCommit(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	git := func(args ...string) string {
		cmd := exec.Command("git", append([]string{"-c", "user.name=Ann", "-c", "user.email=ann@example.com", "-c", "commit.gpgsign=false"}, args...)...)
		cmd.Dir = root
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("git %s: %v: %s", args, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	write := func(name, text string) {
		file := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte("import coflux\n@coflux.task\ndef f(): pass\n"+text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	check := func(when, path, want string) {
		t.Helper()
		p, err := ReadScript(filepath.Join(root, path))
		if !strings.HasSuffix(path, ".py") {
			p, err = ReadProject(filepath.Join(root, path), "", 0)
		}
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		if c := p.gitCommit(t.Context()); c != nil {
			if got = c.Commit; c.Dirty {
				got += " dirty"
			}
		}
		if got != want {
			t.Errorf("%s: %q, want %q", when, got, want)
		}
	}
	write("shop/flows.py", "")
	write("ignored/flows.py", "")
	write(".gitignore", "ignored/\n")
	git("init")
	check("without a commit", "shop", "")
	git("add", ".")
	git("commit", "-m", "first")
	head := git("rev-parse", "HEAD")
	write("elsewhere.py", "")
	write("shop/__pycache__/flows.pyc", "")
	check("with changes that are not deployed", "shop", head)
	check("in an ignored directory", "ignored", "")
	write("shop/new.py", "")
	check("with a new file", "shop", head+" dirty")
	check("an unchanged script", "shop/flows.py", head)
	write("shop/flows.py", "# edited\n")
	check("an edited script", "shop/flows.py", head+" dirty")
}
