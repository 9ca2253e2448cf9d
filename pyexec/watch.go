package pyexec

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/project"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/fsnotify/fsnotify"
	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"
)

const (
	// debounceDelay is how long files must be unchanged before they are imported, because an editor
	// writes in several steps.
	debounceDelay = 100 * time.Millisecond
	// maxDebounceDelay is the longest that continuous writes can postpone the import.
	maxDebounceDelay = 500 * time.Millisecond
	// scanInterval is the polling interval for changes that the kernel does not report, as on a mount
	// from the host of a virtual machine. Symbolic links are checked at the same interval, because a directory watch does not
	// report that a link to the directory has been retargeted.
	scanInterval = time.Second
)

// Watcher imports a pool's own modules again when their files change. It needs no lock.
type Watcher struct {
	*common
	codebases *codebases
	catalog   *Catalog

	refreshes chan chan struct{} // requests for Watch; each is closed when a later discovery has ended

	// Overridden in tests.
	newWatcher   func() (*fsnotify.Watcher, error)
	scanInterval time.Duration
}

// Watch runs a discovery, and another whenever a source file changes, until ctx is done. It calls
// onDiscovery with the current discovery each time some modules have been imported. From then on,
// new executions use the new code, while running ones finish on the code they started with. If the
// new code is broken, the last good code is still served. Notifications only make it faster: all
// directories are also scanned once a second.
func (sw *Watcher) Watch(ctx context.Context, onDiscovery func(protocol.Discovery)) {
	s := &sources{log: sw.log, watched: map[string]bool{}, scanned: map[string]string{}, links: map[string]string{}}
	if w, err := sw.newWatcher(); err != nil {
		s.noWatcherReason = err.Error()
	} else {
		s.w = w
		defer w.Close()
	}
	sw.findSources(s, nil)
	debounce := time.NewTimer(0)
	defer debounce.Stop()
	scan := time.NewTicker(sw.scanInterval)
	defer scan.Stop()
	events, errs := s.channels()
	var firstChangeAt time.Time // time of the first pending change
	var projectsStamp string
	var refreshWaiters []chan struct{}
	disc := sw.newDiscoverer(ctx)
	defer func() { disc.stop() }()
	for {
		changed := false
		select {
		case <-ctx.Done():
			return
		case err, ok := <-errs:
			if !ok {
				errs = nil
				continue
			}
			sw.log.Warn("a source file change may have been missed", "error", err)
			changed = true
		case ev, ok := <-events:
			if !ok {
				events = nil
				continue
			}
			changed = s.isRelevant(ev)
		case <-scan.C:
			changed = s.scan()
			sw.warnIfProjectsChanged(&projectsStamp)
		case <-debounce.C:
			firstChangeAt = time.Time{}
			s.scan() // so that the next scan does not report the same change
			disc.start()
		case done := <-sw.refreshes:
			refreshWaiters = append(refreshWaiters, done)
			firstChangeAt = time.Time{}
			debounce.Stop() // pending changes are imported now
			s.scan()
			disc.start()
		case <-disc.restartDue():
			disc.stop() // a hanging import may have been fixed
			disc.start()
		case r := <-disc.reports:
			sw.findSources(s, r.files)
			onDiscovery(r.discovery)
		case <-disc.done:
			disc.finish()
			if disc.done == nil { // otherwise the next discovery has started
				for _, done := range refreshWaiters {
					close(done)
				}
				refreshWaiters = nil
				sw.catalog.refreshPending.Store(false)
			}
		}
		if changed {
			if firstChangeAt.IsZero() {
				firstChangeAt = time.Now()
			}
			debounce.Reset(min(debounceDelay, max(0, maxDebounceDelay-time.Since(firstChangeAt))))
		}
	}
}

// findSources adds the roots, the directories that the module names resolve to, and the directories
// of the imported files.
func (sw *Watcher) findSources(s *sources, files []string) {
	for _, root := range sw.codebases.own.py.path {
		s.add(root, true)
		for _, name := range sw.cfg.Modules {
			dir := root
			for _, part := range strings.Split(name, ".") {
				dir = filepath.Join(dir, part)
				s.add(dir, false)
			}
		}
	}
	for _, f := range files {
		s.add(filepath.Dir(f), false)
	}
}

// sources tracks the directories with source files. Only Watch's goroutine uses it.
type sources struct {
	w               *fsnotify.Watcher // nil if unavailable
	noWatcherReason string            // why w is nil
	log             hclog.Logger
	watched         map[string]bool
	scanned         map[string]string // directory -> fingerprint
	links           map[string]string // path with symbolic links -> directory; a link may be switched to another release
	warned          bool
}

func (s *sources) channels() (chan fsnotify.Event, chan error) {
	if s.w == nil {
		return nil, nil
	}
	return s.w.Events, s.w.Errors
}

// add watches a directory. It may be called again for a known directory: one that was replaced
// needs a new watch, and others are unaffected. If required is set and the directory does not exist
// yet, add polls until it appears.
func (s *sources) add(dir string, required bool) {
	if resolved, err := filepath.EvalSymlinks(dir); err == nil && resolved != dir {
		s.links[dir] = resolved
		dir = resolved
	}
	if st, err := os.Stat(dir); err != nil || !st.IsDir() {
		if required {
			s.poll(dir)
		}
		return
	}
	reason := s.noWatcherReason
	if s.w != nil {
		if err := s.w.Add(dir); err != nil {
			reason = err.Error()
		} else {
			s.watched[dir] = true
		}
	}
	if s.poll(dir); reason != "" && !s.warned {
		s.warned = true
		s.log.Warn("polling source files once a second: change notifications are unavailable", "reason", dir+": "+reason)
	}
}

func (s *sources) poll(dir string) {
	if _, known := s.scanned[dir]; !known {
		s.scanned[dir] = dirFingerprint(dir)
	}
}

// scan reports whether a scanned directory has changed or a link has been retargeted. New
// directories are scanned too.
func (s *sources) scan() bool {
	changed := false
	for link, prev := range s.links {
		if current, _ := filepath.EvalSymlinks(link); current != prev { // "" while the link is dangling
			changed = true
			s.links[link] = current
		}
	}
	for dir, prev := range s.scanned {
		if current := dirFingerprint(dir); current != prev {
			changed = true
			s.scanned[dir] = current
			entries, _ := os.ReadDir(dir)
			for _, e := range entries {
				isNew := !strings.Contains("\n"+prev, "\n"+e.Name()+" ")
				if isNew && e.IsDir() && e.Name() != "__pycache__" && !strings.HasPrefix(e.Name(), ".") {
					s.add(filepath.Join(dir, e.Name()), false)
				}
			}
		}
	}
	return changed
}

// dirFingerprint returns a string that changes whenever a source file or subdirectory of dir
// changes.
func dirFingerprint(dir string) string {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "none"
	}
	var b strings.Builder
	for _, e := range entries {
		if e.Name() == "__pycache__" || strings.HasPrefix(e.Name(), ".") && !e.IsDir() || !strings.HasSuffix(e.Name(), ".py") && !e.IsDir() && e.Type()&os.ModeSymlink == 0 {
			continue
		}
		var st unix.Stat_t
		if unix.Stat(filepath.Join(dir, e.Name()), &st) != nil {
			continue
		}
		if st.Mode&unix.S_IFMT == unix.S_IFDIR { // its contents are covered by its own fingerprint
			fmt.Fprintf(&b, "%s %d\n", e.Name(), st.Ino)
			continue
		}
		if strings.HasSuffix(e.Name(), ".py") { // not a link to a log file
			fmt.Fprintf(&b, "%s %d %d %d\n", e.Name(), st.Ino, st.Size, st.Mtim.Nano())
		}
	}
	return b.String()
}

// isRelevant reports whether an event may affect a module. It also starts watching a new directory.
func (s *sources) isRelevant(ev fsnotify.Event) bool {
	if ev.Op == fsnotify.Chmod {
		return false
	}
	base := filepath.Base(ev.Name)
	if strings.HasSuffix(base, ".py") {
		return !strings.HasPrefix(base, ".") // editors' swap files
	}
	if ev.Op.Has(fsnotify.Create) && base != "__pycache__" {
		if st, err := os.Stat(ev.Name); err == nil && st.IsDir() {
			s.add(ev.Name, false)
			return true
		}
	}
	return ev.Op.Has(fsnotify.Remove|fsnotify.Rename) && s.watched[ev.Name]
}

// Refresh makes Watch import the current files without the usual debounce delay, and returns when
// the import has succeeded or failed. Watch must be running.
func (sw *Watcher) Refresh(ctx context.Context) error {
	sw.catalog.refreshPending.Store(true)
	done := make(chan struct{})
	select {
	case sw.refreshes <- done:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// warnIfProjectsChanged logs the modules whose project settings differ from those that the pool
// started with. It reads the files only if they have changed since stamp was set.
func (sw *Watcher) warnIfProjectsChanged(stamp *string) {
	var current string
	for _, dir := range project.Candidates(sw.codebases.own.py.path...) {
		if info, err := os.Stat(filepath.Join(dir, project.FileName)); err == nil {
			current += fmt.Sprintln(dir, info.Size(), info.ModTime().UnixNano())
		}
	}
	if current += "read"; current == *stamp {
		return
	}
	*stamp = current
	changed := slices.DeleteFunc(slices.Clone(sw.cfg.Modules), func(name string) bool {
		py := sw.codebases.own.pythonOf(name)
		return py.sameProject(py.forProject(hclog.NewNullLogger(), project.ModuleDirs(name, py.path)...))
	})
	if len(changed) > 0 {
		const settings = "release-waiting, working-directory, setup, secrets or import-calls"
		sw.log.Warn(settings+" have changed in "+project.FileName+": restart this program to apply them",
			"modules", strings.Join(changed, ", "))
	}
}
