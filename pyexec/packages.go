package pyexec

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// installQuietPeriod is how long the package directories must be unchanged before an
	// installation counts as finished.
	installQuietPeriod = time.Second
	// installTimeout is the maximum time that executions wait for an installation.
	installTimeout      = time.Minute
	installPollInterval = 100 * time.Millisecond
)

// packages tracks the packages that are installed for an interpreter, so that new executions do not
// inherit an import of an earlier version. Executions that are already running are protected by
// sdk/coflux/_runtime/_version_guard.py. It is guarded by the pool's mu.
type packages struct {
	dirs       []string // site-packages and the like
	venv       string
	modTimes   []int64   // of dirs, when they were last listed
	listing    string    // see list
	changedAt  time.Time // when listing last changed
	installing bool      // executions wait until the installation has finished
	generation int       // incremented by each installation
}

func newPackages(py *python) *packages {
	s := &packages{dirs: py.probe.PackageDirs, venv: py.probe.Venv}
	s.changed()
	return s
}

// changed reports whether the packages have changed since the last call. Installers add and remove
// directory entries, so it costs only one stat per directory if nothing has changed.
func (s *packages) changed() bool {
	modTimes := make([]int64, len(s.dirs))
	for i, dir := range s.dirs {
		if st, err := os.Stat(dir); err == nil {
			modTimes[i] = st.ModTime().UnixNano()
		}
	}
	if slices.Equal(modTimes, s.modTimes) {
		return false
	}
	before := s.listing
	s.modTimes, s.listing = modTimes, s.list()
	if s.listing == before {
		return false
	}
	s.changedAt = time.Unix(0, slices.Max(modTimes))
	if now := time.Now(); s.changedAt.After(now) { // a file server's clock may be ahead
		s.changedAt = now
	}
	return true
}

// list returns a listing of the directories, excluding the bytecode caches that imports write
// there. The modification times of the metadata directories reveal a reinstallation of the same
// version.
func (s *packages) list() string {
	var b strings.Builder
	for _, dir := range s.dirs {
		entries, _ := os.ReadDir(dir) // it may not exist yet
		for _, entry := range entries {
			if entry.Name() == "__pycache__" {
				continue
			}
			b.WriteString(entry.Name() + "/")
			if strings.HasSuffix(entry.Name(), "-info") {
				if info, err := entry.Info(); err == nil {
					fmt.Fprint(&b, info.ModTime().UnixNano(), "/")
				}
			}
		}
	}
	return b.String()
}

// installerIsActive reports whether an installation appears to be in progress.
func (s *packages) installerIsActive() bool {
	if time.Since(s.changedAt) < installQuietPeriod {
		return true
	}
	// pip keeps the old version under a name with a tilde prefix until the new one is installed. If
	// pip is interrupted, that directory is never removed.
	for _, dir := range s.dirs {
		entries, _ := os.ReadDir(dir)
		for _, entry := range entries {
			var st unix.Stat_t
			if strings.HasPrefix(entry.Name(), "~") && unix.Lstat(filepath.Join(dir, entry.Name()), &st) == nil &&
				time.Since(time.Unix(st.Ctim.Unix())) < installTimeout {
				return true
			}
		}
	}
	if s.venv == "" {
		return false
	}
	lock, err := os.Open(filepath.Join(s.venv, ".lock")) // uv holds it while it installs
	if err != nil {
		return false
	}
	defer lock.Close()
	return unix.Flock(int(lock.Fd()), unix.LOCK_SH|unix.LOCK_NB) == unix.EWOULDBLOCK
}

// serverRenewal replaces the processes that have imported packages or read files that have since
// changed. It has no state of its own.
type serverRenewal struct {
	*common
	table       *executionTable
	supervision *supervision
	reuse       *reusePool
	servers     *forkServers
	dispatcher  interface{ reassign() }
}

// checkPackages replaces an interpreter's processes if its packages have changed. mu must be
// held.
func (sr *serverRenewal) checkPackages(py *python) {
	if s := sr.servers.packagesOf(py); !s.installing && s.changed() {
		sr.awaitInstallation(py, s, time.Now().Add(installTimeout))
	}
}

// awaitInstallation holds back an interpreter's executions until the installer has finished, and
// then replaces its fork servers and idle processes. mu must be held.
func (sr *serverRenewal) awaitInstallation(py *python, s *packages, deadline time.Time) {
	if s.installing = s.installerIsActive() && time.Now().Before(deadline); s.installing {
		time.AfterFunc(installPollInterval, func() {
			sr.mu.Lock()
			defer sr.mu.Unlock()
			if sr.supervision.state != stateStopped {
				s.changed()
				sr.awaitInstallation(py, s, deadline)
			}
		})
		return
	}
	sr.log.Info("the installed packages have changed; new executions import them again", "python", py.probe.Executable)
	s.generation++
	sr.reuse.dropReusable(func(e *executor) bool { return e.server.py == py })
	for _, fs := range slices.Concat(sr.servers.plainServers, sr.servers.recent) {
		if fs.py != py {
			continue
		}
		if fs.unforkableReason != "" { // the new version may be safe to fork
			fs.state, fs.unforkableReason, fs.warned = serverCold, "", false
		}
		sr.servers.restartServer(fs)
	}
	sr.dispatcher.reassign()
}
