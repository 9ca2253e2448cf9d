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
		if c, err := p.gitCommit(t.Context()); err != nil {
			t.Errorf("%s: %v", when, err)
		} else if c != nil {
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
	for _, flag := range []string{"skip-worktree", "assume-unchanged"} {
		git("update-index", "--"+flag, "shop/flows.py")
		write("shop/flows.py", "# hidden\n")
		check("with "+flag, "shop", head+" dirty")
		write("shop/flows.py", "")
		git("update-index", "--no-"+flag, "shop/flows.py")
	}
	write("shared/a \"b\".py", "")
	if err := os.Symlink("../shared", filepath.Join(root, "shop/shared")); err != nil {
		t.Fatal(err)
	}
	git("add", "shop/shared", "shared")
	git("commit", "-m", "second")
	head = git("rev-parse", "HEAD")
	check("with a link", "shop", head)
	write("shared/a \"b\".py", "# edited\n")
	check("with an edit behind a link", "shop", head+" dirty")
	git("checkout", "shared")
	write("shop/new.py", "")
	check("with a new file", "shop", head+" dirty")
	check("an unchanged script", "shop/flows.py", head)
	write("shop/flows.py", "# edited\n")
	check("an edited script", "shop/flows.py", head+" dirty")
	git("config", "core.repositoryformatversion", "99")
	if c, err := (&Project{Dir: root}).gitCommit(t.Context()); c != nil || err == nil || !strings.Contains(err.Error(), "99") {
		t.Errorf("in a repository that Git refuses: %v, %v", c, err)
	}
}
