package pyexec

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// A directory is reused only if it was not modified, so an execution never sees the changes of
// another.
func TestWorkingDirectories(t *testing.T) { forEachMode(t, workingDirectories) }

func workingDirectories(t *testing.T, setMode func(*Config)) {
	e := newEngine(t, func(c *Config) { setMode(c); c.Warm = 1 })
	used := map[string]bool{}
	workingDir := func() string {
		t.Helper()
		var got []any
		h := e.run("working_directory")
		if err := json.Unmarshal(h.value, &got); err != nil {
			t.Fatal(h.summary())
		}
		if leftovers := got[1].([]any); len(leftovers) > 0 {
			t.Errorf("the working directory has leftover files: %v", leftovers)
		}
		path := got[0].(string)
		used[path] = true
		return path
	}
	for range 20 {
		workingDir()
	}
	if len(used) > 4 {
		t.Errorf("got %d directories for 20 executions that did not modify them", len(used))
	}
	changes := []string{
		"file", "hidden", "nested", "link", "mode", "locked", "attribute", "removed", "replaced", "replaced by symlink", "create and delete",
	}
	if e.pool.cfg.Executor == "spawn" && os.Getenv("COFLUX_SLOW") == "" {
		changes = []string{"nested", "create and delete"} // each takes five processes; the executor mode does not affect directories
	}
	outside := t.TempDir()
	victim := filepath.Join(outside, "victim")
	write(t, victim, "untouched")
	for _, change := range changes {
		h := e.run("modify_directory", change, outside)
		var dirtyDir string
		if err := json.Unmarshal(h.value, &dirtyDir); err != nil {
			if change == "attribute" {
				continue // the file system does not support attributes
			}
			t.Fatal(h.summary())
		}
		for range 4 {
			if path := workingDir(); path == dirtyDir {
				t.Errorf("%s: %s was reused", change, path)
			}
		}
		if !waitRemoved(dirtyDir) {
			t.Errorf("%s: %s was not removed", change, dirtyDir)
		}
	}
	if content, err := os.ReadFile(victim); string(content) != "untouched" {
		t.Errorf("the target of a link was modified or removed: %q, %v", content, err)
	}
}

// Directories left by a killed node are removed at startup, and spare directories at shutdown
// (newEngine checks that).
func TestWorkingDirectoriesAfterCrash(t *testing.T) {
	t.Parallel()
	var stale string
	newEngine(t, func(c *Config) {
		stale = filepath.Join(c.Scratch, "x7")
		write(t, filepath.Join(stale, "secret"), "")
		write(t, stale+"-values/coflux_1_1.json", "1")
		os.Chmod(stale, 0)
	})
	if found, _ := filepath.Glob(stale + "*"); len(found) > 0 {
		t.Errorf("directories left behind: %v", found)
	}
}

// waitRemoved waits until a file has been removed. The files of an execution are removed
// asynchronously after it ends.
func waitRemoved(path string) bool {
	for deadline := time.Now().Add(10 * time.Second); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		if _, err := os.Lstat(path); err != nil {
			return true
		}
	}
	return false
}

// Temporary files are removed with their execution. Their path is short enough for sockets, however
// long the path of the data directory is.
func TestTemporaryFiles(t *testing.T) { forEachMode(t, temporaryFiles) }

func temporaryFiles(t *testing.T, setMode func(*Config)) {
	longPath := filepath.Join(t.TempDir(), strings.Repeat("long", 40))
	e := newEngine(t, func(c *Config) {
		setMode(c)
		if err := os.Rename(c.Scratch, longPath); err != nil {
			t.Fatal(err)
		}
		c.Scratch = longPath
	})
	for _, method := range []string{"python", "shell", "socket"} {
		var created []string
		h := e.run("create_temp_files", method)
		if err := json.Unmarshal(h.value, &created); err != nil || len(created) == 0 {
			t.Fatalf("%s: %s", method, h.summary())
		}
		for _, path := range created {
			if !strings.HasPrefix(path, e.pool.dirs.temp.Path+"/") || !waitRemoved(path) {
				t.Errorf("%s: %s was left behind", method, path)
			}
		}
		if len(h.logs) > 0 {
			t.Errorf("%s: %q", method, h.logs)
		}
	}
}
