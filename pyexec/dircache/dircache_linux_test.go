package dircache

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func newCache(t *testing.T) *Cache {
	c, err := Open(filepath.Join(t.TempDir(), "cache"), "", hclog.NewNullLogger())
	must(t, err)
	return c
}

var content, modified = bytes.Repeat([]byte("content "), 1250), time.Unix(1_700_000_001, 0)

func emptyTree(t *testing.T, input string) Tree {
	return Tree{Kind: "test", Inputs: []string{input}, Dir: t.TempDir()}
}

func builtTree(t *testing.T, input string) Tree {
	tree := emptyTree(t, input)
	file := filepath.Join(tree.Dir, "bin", "tool")
	must(t, os.Mkdir(filepath.Dir(file), 0o755), os.WriteFile(file, content, 0o700), os.Chtimes(file, modified, modified), os.Symlink("bin/tool", filepath.Join(tree.Dir, "a-link")))
	return tree
}

// restores reports whether an entry can be restored, and then checks its content.
func restores(t *testing.T, c *Cache, input string) bool {
	t.Helper()
	tree := emptyTree(t, input)
	if !c.Restore(t.Context(), tree) {
		return false
	}
	link := filepath.Join(tree.Dir, "a-link")
	got, _ := os.ReadFile(link)
	if info, err := os.Stat(link); err != nil || !bytes.Equal(got, content) || info.Mode() != 0o700 || !info.ModTime().Equal(modified) {
		t.Errorf("restored %d bytes: %v %v", len(got), info, err)
	}
	return true
}

func setAge(path string, age time.Duration) error {
	return os.Chtimes(path, time.Time{}, time.Now().Add(-age))
}

func TestDamagedEntriesAreRebuilt(t *testing.T) {
	replace := func(old, with string) func(string) error {
		return func(path string) error {
			data, err := os.ReadFile(path)
			return errors.Join(err, os.WriteFile(path, bytes.ReplaceAll(data, []byte(old), []byte(with)), 0o600))
		}
	}
	for name, damage := range map[string]func(string) error{
		"deleted":   os.Remove,
		"purged":    func(path string) error { return os.RemoveAll(filepath.Dir(path)) },
		"truncated": func(path string) error { return os.Truncate(path, 5000) },
		"content":   replace("content", "CONTENT"),
		"name":      replace("a-link", "b-link"),
		"writable":  func(path string) error { return os.Chmod(path, 0o666) },
	} {
		c, tree := newCache(t), builtTree(t, "a")
		c.Save(t.Context(), tree)
		if must(t, damage(c.path(tree))); restores(t, c, "a") {
			t.Errorf("%s: it was restored", name)
		}
		if c.Save(t.Context(), tree); !restores(t, c, "a") || restores(t, c, "b") {
			t.Errorf("%s: it was not replaced", name)
		}
	}
}

func TestWorkersThatStartTogetherSaveOnce(t *testing.T) {
	c, tree := newCache(t), builtTree(t, "a")
	var saves atomic.Int32
	tree.Finish = func() error { saves.Add(1); return nil }
	var wg sync.WaitGroup
	for range 16 {
		wg.Go(func() {
			if !restores(t, c, "a") {
				c.Save(t.Context(), tree)
			}
		})
	}
	wg.Wait()
	if files, _ := os.ReadDir(c.dir); len(files) != 1 || saves.Load() != 1 || !restores(t, c, "a") {
		t.Errorf("%d saves have left %v", saves.Load(), files)
	}
}

func TestStoppedAndKilledWorkers(t *testing.T) {
	c, tree := newCache(t), builtTree(t, "a")
	stopped, stop := context.WithCancel(t.Context())
	stop()
	c.Save(stopped, tree)
	if files, _ := os.ReadDir(c.dir); len(files) != 0 {
		t.Errorf("a stopped worker has left %v", files)
	}
	for _, suffix := range []string{claimSuffix, partialInfix + "1"} {
		must(t, os.WriteFile(c.path(tree)+suffix, nil, 0o600), setAge(c.path(tree)+suffix, 2*inUsePeriod))
	}
	c.Save(t.Context(), tree)
	if files, _ := os.ReadDir(c.dir); len(files) != 1 || c.Restore(stopped, emptyTree(t, "a")) || !restores(t, c, "a") {
		t.Errorf("after a killed worker: %v", files)
	}
}

func TestEviction(t *testing.T) {
	c := newCache(t)
	foreign := filepath.Join(c.dir, "results.zip")
	must(t, os.WriteFile(foreign, nil, 0o600), setAge(foreign, 2*maxUnused))
	for input, age := range map[string]time.Duration{"expired": 2 * maxUnused, "used": 9 * time.Hour, "older": 8 * time.Hour, "newer": 7 * time.Hour} {
		tree := builtTree(t, input)
		c.Save(t.Context(), tree)
		must(t, setAge(c.path(tree), age))
	}
	if c.evict(c.limit); restores(t, c, "expired") || !restores(t, c, "used") {
		t.Error("only the expired entry should be gone")
	}
	c.limit = 4 * int64(len(content))
	if c.Save(t.Context(), builtTree(t, "new")); restores(t, c, "older") || !restores(t, c, "newer") {
		t.Error("only the least recently used entry should be gone")
	}
	c.evict(0)
	if files, _ := os.ReadDir(c.dir); len(files) != 4 {
		t.Errorf("want three entries in use and the foreign file: %v", files)
	}
}

func TestDirectoryMustBePrivate(t *testing.T) {
	for _, mode := range []os.FileMode{0o770, 0o777 | os.ModeSticky} {
		dir := t.TempDir()
		must(t, os.Chmod(dir, mode))
		if _, err := Open(dir, "", hclog.NewNullLogger()); err == nil || !strings.Contains(err.Error(), "other users can write") {
			t.Errorf("%v: %v", mode, err)
		}
		_, err := Open(filepath.Join(dir, "mine"), "", hclog.NewNullLogger())
		must(t, err)
	}
}

func TestOpenForUser(t *testing.T) {
	for name, test := range map[string]struct {
		prepare func(home string) error
		usable  bool
	}{
		"new home":     {func(string) error { return nil }, true},
		"missing home": {os.Remove, false},
		"cannot be created": {func(home string) error {
			return os.WriteFile(filepath.Join(home, ".cache"), nil, 0o600)
		}, false},
		"writable by others": {func(home string) error {
			dir := filepath.Join(home, ".cache", "coflux")
			return errors.Join(os.MkdirAll(dir, 0o700), os.Chmod(dir, 0o777))
		}, false},
		"another user's home": {func(home string) error { return os.Chown(home, os.Getuid()+1, -1) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			home := t.TempDir()
			t.Setenv("HOME", home)
			t.Setenv("XDG_CACHE_HOME", "")
			if err := test.prepare(home); err != nil {
				t.Skip("this case needs root:", err)
			}
			c := OpenForUser(hclog.NewNullLogger())
			c.Save(t.Context(), builtTree(t, "a"))
			if got := restores(t, c, "a"); got != test.usable {
				t.Errorf("restored: %t, want %t", got, test.usable)
			}
		})
	}
}
