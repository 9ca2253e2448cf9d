package pyexec

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/fsnotify/fsnotify"
)

// watchers lists the ways to detect changes: kernel notifications, or polling.
var watchers = map[string]func() (*fsnotify.Watcher, error){
	"fsnotify":   fsnotify.NewWatcher,
	"no watcher": func() (*fsnotify.Watcher, error) { return nil, errors.New("too many open files") },
	"no watches": func() (*fsnotify.Watcher, error) { // each Add fails, as when the watch limit is reached
		w, err := fsnotify.NewWatcher()
		if err == nil {
			err = w.Close()
		}
		return w, err
	},
}

func constantModule(n string) string {
	return "from coflux import task\n\n@task()\ndef answer():\n    return " + n + "\n"
}

// The test covers every way in which editors and version control replace the content of a file.
func TestWatchDetectsFileReplacement(t *testing.T) {
	t.Parallel()
	for name, watcher := range watchers {
		t.Run(name, func(t *testing.T) {
			if name != "fsnotify" {
				skipUnlessSlow(t)
			}
			t.Parallel()
			r := newReloadingEngineWithWatcher(t, watcher, []string{"m", "p"}, map[string]string{"m.py": constantModule("0"), "p/__init__.py": ""})
			file := filepath.Join(r.dir, "m.py")
			check := func(errs ...error) {
				t.Helper()
				if err := errors.Join(errs...); err != nil {
					t.Fatal(err)
				}
			}
			inPlace := func(text string) error { return os.WriteFile(file, []byte(text), 0o644) }
			for n, save := range map[string]func(text string){
				"1": func(text string) { write(t, file, text) }, // a new file renamed over the old one
				"2": func(text string) { check(inPlace(text)) },
				"3": func(text string) { check(os.Rename(file, file+"~"), inPlace(text)) }, // the old file kept as a backup
				"4": func(text string) { check(os.Remove(file), inPlace(text)) },
				"5": func(text string) { // in two writes; the first ends in the middle of a line
					f, err := os.OpenFile(file, os.O_WRONLY|os.O_TRUNC, 0o644)
					check(err)
					_, err = f.WriteString(text[:20])
					check(err, f.Sync())
					_, err = f.WriteString(text[20:])
					check(err, f.Close())
				},
			} {
				save(constantModule(n))
				r.waitUntilServed("m", "answer", n)
			}
			// A subpackage is added and then removed.
			write(t, filepath.Join(r.dir, "p/sub/deep/__init__.py"), "")
			write(t, filepath.Join(r.dir, "p/sub/deep/late.py"), constantModule("6"))
			write(t, filepath.Join(r.dir, "p/sub/__init__.py"), "")
			r.waitUntilServed("p.sub.deep.late", "answer", "6")
			write(t, filepath.Join(r.dir, "p/sub/deep/late.py"), constantModule("7"))
			r.waitUntilServed("p.sub.deep.late", "answer", "7")
			check(os.RemoveAll(filepath.Join(r.dir, "p/sub")))
			r.waitForDiscovery("no targets in p", func(d protocol.Discovery) bool { return d.Modules[1].Error == "" && len(d.Modules[1].Targets) == 0 })
			// The whole directory is replaced in one step.
			check(os.Rename(r.dir, r.dir+".old"), os.Mkdir(r.dir, 0o755))
			r.waitForDiscovery("the import error", func(d protocol.Discovery) bool { return strings.Contains(d.Modules[0].Error, "last good code") })
			write(t, file, constantModule("8"))
			write(t, filepath.Join(r.dir, "p/__init__.py"), "")
			r.waitUntilServed("m", "answer", "8")
		})
	}
}

// waitUntilServed waits until a target is served and its result equals want.
func (r *reloadingEngine) waitUntilServed(module, target, want string) {
	r.t.Helper()
	got := ""
	r.waitForDiscovery(module+"/"+target+" = "+want, func(d protocol.Discovery) bool {
		served := slices.ContainsFunc(d.Modules, func(m protocol.Module) bool {
			return m.Error == "" && slices.ContainsFunc(m.Targets, func(t protocol.Target) bool { return t.Module == module && t.Name == target })
		})
		if served {
			got = string(r.start(protocol.Job{Module: module, Target: target}).wait(r.t).value)
		}
		return served && got == want
	})
}

// Events that do not change the code cause no discovery.
func TestIrrelevantEventsAreIgnored(t *testing.T) {
	t.Parallel()
	s := &sources{watched: map[string]bool{"/src/p": true}}
	dir := t.TempDir()
	for _, c := range []struct {
		ev   fsnotify.Event
		want bool
	}{
		{fsnotify.Event{Name: "/src/m.py", Op: fsnotify.Write}, true},
		{fsnotify.Event{Name: "/src/m.py", Op: fsnotify.Chmod}, false},
		{fsnotify.Event{Name: "/src/.m.py", Op: fsnotify.Create}, false},
		{fsnotify.Event{Name: "/src/m.py~", Op: fsnotify.Create}, false},
		{fsnotify.Event{Name: "/src/.m.py.swp", Op: fsnotify.Write}, false},
		{fsnotify.Event{Name: "/src/__pycache__", Op: fsnotify.Create}, false},
		{fsnotify.Event{Name: "/src/p", Op: fsnotify.Remove}, true},
		{fsnotify.Event{Name: "/src/notes.txt", Op: fsnotify.Remove}, false},
	} {
		if got := s.isRelevant(c.ev); got != c.want {
			t.Errorf("%s: %t", c.ev, got)
		}
	}
	write(t, filepath.Join(dir, "m.py"), "1")
	before := dirFingerprint(dir)
	write(t, filepath.Join(dir, "notes.txt"), "1")
	if err := os.Mkdir(filepath.Join(dir, "__pycache__"), 0o700); err != nil {
		t.Fatal(err)
	}
	if dirFingerprint(dir) != before {
		t.Error("a text file and a cache changed the directory's fingerprint")
	}
	write(t, filepath.Join(dir, "m.py"), "2") // same size
	if dirFingerprint(dir) == before {
		t.Error("different content has the same fingerprint")
	}
}

// A deployment switches a symlink to another release, which new executions use. A running execution
// stays on its release, including what its functions import at run time.
func TestReleases(t *testing.T) { forEachMode(t, testReleases) }

func testReleases(t *testing.T, setMode func(*Config)) {
	dir := t.TempDir()
	link := filepath.Join(dir, "current")
	const flow = `import time, os
from coflux import task
import helper

@task()
def versions(file):
    if file:
        open(file + ".started", "w").close()
    while file and not os.path.exists(file):
        time.sleep(0.01)
    import late, tools.deep, plain.late
    return [helper.N, late.N, tools.deep.N, plain.late.N, os.path.basename(os.path.dirname(__file__))]
`
	release := func(n string) {
		releaseDir := filepath.Join(dir, n)
		for _, name := range []string{"helper", "late", "tools/__init__", "tools/deep", "plain/late"} {
			write(t, filepath.Join(releaseDir, name+".py"), "N = "+n+"\n")
		}
		write(t, filepath.Join(releaseDir, "flow.py"), flow)
		if err := os.Symlink(n, link+".new"); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(link+".new", link); err != nil {
			t.Fatal(err)
		}
	}
	release("41")
	e := newEngine(t, func(c *Config) { setMode(c); c.Path, c.Modules = []string{link}, []string{"flow"} })
	r := &reloadingEngine{t: t, dir: dir, discoveries: make(chan protocol.Discovery, 64), engine: e}
	r.watch()
	r.waitForDiscovery("the first discovery", func(d protocol.Discovery) bool { return len(d.Importing) == 0 })
	waiting := e.start(protocol.Job{Module: "flow", Target: "versions", Arguments: values(t, filepath.Join(dir, "go"))})
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		if _, err := os.Stat(filepath.Join(dir, "go.started")); err == nil {
			break
		}
		if time.Now().After(deadline) {
			t.Fatal("the execution of release 41 has not started")
		}
	}
	release("42")
	r.waitForDiscovery("release 42", func(d protocol.Discovery) bool {
		h := e.start(protocol.Job{Module: "flow", Target: "versions", Arguments: values(t, "")}).wait(t)
		return string(h.value) == `[42,42,42,42,"42"]`
	})
	write(t, filepath.Join(dir, "42", "late.py"), "N = 43\n") // the files of the new release are watched
	r.waitForDiscovery("release 43", func(d protocol.Discovery) bool {
		h := e.start(protocol.Job{Module: "flow", Target: "versions", Arguments: values(t, "")}).wait(t)
		return string(h.value) == `[42,43,42,42,"42"]`
	})
	write(t, filepath.Join(dir, "41", "late.py"), "N = 0\n")
	write(t, filepath.Join(dir, "go"), "")
	if h := waiting.wait(t); string(h.value) != `[41,41,41,41,"41"]` {
		t.Errorf("an execution of release 41: %s", h.summary())
	}
}

// A write through a hard link in another directory is not reported, like one on the host of a mount.
func TestWatchDoesNotDependOnNotifications(t *testing.T) {
	t.Parallel()
	r := newReloadingEngineWithWatcher(t, fsnotify.NewWatcher, []string{"m"}, map[string]string{"m.py": constantModule("0")})
	link := filepath.Join(t.TempDir(), "m.py")
	if err := os.Link(filepath.Join(r.dir, "m.py"), link); err != nil {
		t.Fatal(err)
	}
	for _, n := range []string{"1", "22"} {
		if err := os.WriteFile(link, []byte(constantModule(n)), 0o644); err != nil {
			t.Fatal(err)
		}
		r.waitUntilServed("m", "answer", n)
	}
}

func TestFingerprintIgnoresOtherFiles(t *testing.T) {
	t.Parallel()
	dir, log := t.TempDir(), filepath.Join(t.TempDir(), "app.log")
	before := dirFingerprint(dir)
	if err := errors.Join(os.WriteFile(log, nil, 0o644), os.Symlink(log, filepath.Join(dir, "latest")), os.WriteFile(filepath.Join(dir, ".#m.py"), nil, 0o644)); err != nil {
		t.Fatal(err)
	}
	if after := dirFingerprint(dir); after != before {
		t.Errorf("the fingerprint has changed to %q", after)
	}
}
