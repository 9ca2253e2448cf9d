package interpreter

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// probeRetryDelay is how long a program that could not be probed is skipped.
const probeRetryDelay = time.Minute

// versionedName matches the names that installers give to supported interpreters.
var versionedName = regexp.MustCompile(`^python3\.\d\dt?$`)

// Inventory lists the CPython interpreters that are installed on this machine.
type Inventory struct {
	own   Probe
	start CommandFunc
	found atomic.Pointer[[]Probe]

	mu     sync.Mutex            // serializes scans, and guards probed
	probed map[string]probedFile // by real path
}

type probedFile struct {
	modified, probedAt time.Time
	probe              *Probe // nil if it is not usable
}

// NewInventory returns an Inventory that has only own until its first scan. It includes only the
// interpreters that work in the commands that start creates.
func NewInventory(own Probe, start CommandFunc) *Inventory {
	in := &Inventory{own: own, start: start, probed: map[string]probedFile{}}
	in.found.Store(&[]Probe{own})
	return in
}

// Found returns the result of the last scan: the own interpreter, and then the others, newest first.
func (in *Inventory) Found() []Probe { return *in.found.Load() }

// Scan updates and returns the result of Found. It runs only the programs that are new or changed.
func (in *Inventory) Scan() []Probe {
	in.mu.Lock()
	defer in.mu.Unlock()
	files := findVersioned(in.start(context.Background(), "python").Environ())
	results := make([]probedFile, len(files))
	var group sync.WaitGroup
	for i, file := range files {
		if info, err := os.Stat(file); err == nil {
			group.Go(func() { results[i] = in.probe(file, info.ModTime()) })
		}
	}
	group.Wait()
	clear(in.probed)
	var others []Probe
	for i, file := range files {
		in.probed[file] = results[i]
		if p := results[i].probe; p != nil {
			others = append(others, *p)
		}
	}
	slices.SortStableFunc(others, func(a, b Probe) int { return slices.Compare(b.Version, a.Version) })
	found := append([]Probe{in.own}, others...)
	in.found.Store(&found)
	return found
}

func (in *Inventory) probe(file string, modified time.Time) probedFile {
	known := in.probed[file]
	if known.modified.Equal(modified) && (known.probe != nil || time.Since(known.probedAt) < probeRetryDelay) {
		return known
	}
	result := probedFile{modified: modified, probedAt: time.Now()}
	p, err := search{start: in.start}.probe(file)
	if err == nil && p.CPython && p.Venv == "" && !p.tooOld() {
		result.probe = &p
	}
	return result
}

// findVersioned returns the real paths of the interpreters in the usual directories, both for this
// process and for one with the given environment, which may belong to another user.
func findVersioned(environ []string) (files []string) {
	variables := map[string]string{}
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		variables[name] = value
	}
	dirs := append(binDirs(os.Getenv), binDirs(func(name string) string { return variables[name] })...)
	slices.Sort(dirs)
	for _, dir := range slices.Compact(dirs) {
		// What a shim runs depends on the working directory.
		if !filepath.IsAbs(dir) || filepath.Base(dir) == "shims" {
			continue
		}
		entries, _ := os.ReadDir(dir) // most do not exist
		for _, e := range entries {
			if !versionedName.MatchString(e.Name()) {
				continue
			}
			if file, err := filepath.EvalSymlinks(filepath.Join(dir, e.Name())); err == nil {
				files = append(files, file)
			}
		}
	}
	slices.Sort(files)
	return slices.Compact(files)
}

// binDirs returns the directories of PATH, and those in which the system, uv, pyenv, mise and asdf
// install interpreters.
func binDirs(getenv func(string) string) []string {
	home := getenv("HOME")
	data := cmp.Or(getenv("XDG_DATA_HOME"), filepath.Join(home, ".local/share"))
	dirs := append(filepath.SplitList(getenv("PATH")), "/usr/local/bin", "/usr/bin")
	for _, root := range []string{
		getenv("UV_PYTHON_INSTALL_DIR"), filepath.Join(data, "uv/python"), "/opt/python",
		filepath.Join(cmp.Or(getenv("PYENV_ROOT"), filepath.Join(home, ".pyenv")), "versions"),
		filepath.Join(data, "mise/installs/python"), filepath.Join(home, ".asdf/installs/python"),
	} {
		entries, _ := os.ReadDir(root)
		for _, e := range entries {
			if !strings.HasPrefix(e.Name(), ".") { // uv unpacks into a hidden directory
				dirs = append(dirs, filepath.Join(root, e.Name(), "bin"))
			}
		}
	}
	return dirs
}
