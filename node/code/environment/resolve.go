package environment

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"
	"golang.org/x/sync/errgroup"

	"github.com/coflux-mesh/coflux/node/text/decode"
)

// Wheel is a package as it is installed.
type Wheel struct {
	Name    string   // of its file
	Key     string   // SHA-256, which is its key as a blob
	Sources []string // URLs, the nearest first
	Tool    bool     // it installs the others
	content []byte   // of one that was made for the deployment
	logins  *logins  // for Sources
}

// Source is the file that says which packages a project needs.
type Source struct {
	From   string // the name of the file
	Lock   string // the SHA-256 of what counts in it
	dir    string
	needs  string // requires-python
	reader string // of what uv does not read by itself
}

// Find looks for the file that names the packages of a project: uv.lock, requirements.txt, pyproject.toml, or one of another tool. It returns nil if there is
// none, or if the project says that the nodes have its packages.
func Find(dir string) (*Source, error) {
	var pyproject pyproject
	_, err := toml.DecodeFile(filepath.Join(dir, "pyproject.toml"), &pyproject)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read pyproject.toml: %w", err)
	}
	if own := pyproject.Tool.Coflux.Packages; own != nil && !*own {
		return nil, nil
	}
	for _, name := range []string{"uv.lock", "requirements.txt"} {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if name == "requirements.txt" {
			text = withIncluded(dir, text)
		}
		clean, err := decode.Clean(text)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", name, err)
		}
		for _, folder := range slices.Concat(folders(dir, []byte(clean)), members(dir, text)) {
			text = append(text, digest(folder)...)
		}
		return newSource(dir, name, pyproject.Project.Python, text), nil
	}
	if len(pyproject.Project.Dependencies) == 0 {
		return findForeign(dir, pyproject)
	}
	return newSource(dir, "pyproject.toml", pyproject.Project.Python, []byte(strings.Join(pyproject.Project.Dependencies, "\n"))), nil
}

// script is the comment at the top of a single file that names its packages (PEP 723).
var script = regexp.MustCompile(`(?m)^# /// script\r?\n((?:#(?: .*)?\r?\n)+?)# ///\s*$`)

// FindInScript looks for packages in a comment of a single file of Python. It returns nil if it names none.
func FindInScript(dir, name string) (*Source, error) {
	text, err := decode.File(filepath.Join(dir, name))
	if err != nil {
		return nil, err
	}
	found := script.FindSubmatch([]byte(text))
	if found == nil {
		return nil, nil
	}
	var about struct {
		Dependencies []string
		Python       string `toml:"requires-python"`
	}
	if err := toml.Unmarshal(regexp.MustCompile(`(?m)^# ?`).ReplaceAll(found[1], nil), &about); err != nil {
		return nil, fmt.Errorf("read the packages of %s: %w", name, err)
	}
	if len(about.Dependencies) == 0 {
		return nil, nil
	}
	return newSource(dir, name, about.Python, found[1]), nil
}

// member matches the folder of a package in uv.lock that comes from no registry.
var member = regexp.MustCompile(`(?m)^source = \{ (?:editable|directory) = "([^"]+)" \}`)

// members are the folders of the packages in a uv.lock that are built from the disk, without the project itself.
func members(dir string, lock []byte) (all []string) {
	for _, found := range member.FindAllSubmatch(lock, -1) {
		if folder := absolute(dir, string(found[1])); folder != filepath.Clean(dir) {
			all = append(all, folder)
		}
	}
	return all
}

var includes = regexp.MustCompile(`(?m)^\s*(?:-[rc]|--requirement|--constraint)[\s=]+(\S+)`)

// itself matches a line that names the project itself, as "-e ." does.
var itself = regexp.MustCompile(`(?m)^\s*(?:(?:-e|--editable)[\s=]*)?\.(?:\[[^\]]*\])?\s*$`)

// withIncluded adds the files that a requirements.txt names, as they count, too. uv will say if one is missing.
func withIncluded(dir string, text []byte) []byte {
	var files []string
	for _, file := range includes.FindAllSubmatch(text, -1) {
		files = append(files, string(file[1]))
	}
	if itself.Match(text) {
		files = append(files, "pyproject.toml", "setup.cfg", "setup.py")
	}
	for _, file := range files {
		more, _ := os.ReadFile(filepath.Join(dir, file))
		text = slices.Concat(text, more)
	}
	return text
}

func newSource(dir, name, needs string, text []byte) *Source {
	sum := sha256.Sum256(slices.Concat([]byte(needs+"\n"), text))
	return &Source{From: name, Lock: hex.EncodeToString(sum[:]), dir: dir, needs: needs}
}

// Resolve chooses the wheels for all kinds of nodes. A package without one is an error that names it.
func (s *Source) Resolve(ctx context.Context, kinds []Target) (*Spec, []Wheel, error) {
	t := tool{dir: s.dir}
	version, err := t.run(ctx, "", "--version")
	if err != nil {
		return nil, nil, err
	}
	words := strings.Fields(string(version))
	if len(words) < 2 {
		return nil, nil, fmt.Errorf("uv does not say its version: %s", version)
	}
	work, err := os.MkdirTemp("", "coflux-packages-*")
	if err != nil {
		return nil, nil, err
	}
	defer os.RemoveAll(work)
	packages, locked, err := s.packages(ctx, t, work)
	if err != nil {
		return nil, nil, fmt.Errorf("read %s: %w", s.From, err)
	}
	chosen := make([][]Wheel, len(kinds)) // uv comes first; none for a kind that requires-python leaves out
	group, ctx := errgroup.WithContext(ctx)
	for i, kind := range kinds {
		group.Go(func() error {
			installer, err := t.choose(ctx, kind, request{text: "uv==" + words[1] + condition(s.needs)})
			if err != nil {
				return fmt.Errorf("uv cannot be installed for %s: %w", kind, err)
			}
			if len(installer) == 0 {
				return nil
			}
			installer[0].Tool = true
			wheels, err := t.choose(ctx, kind, packages)
			if err != nil {
				return fmt.Errorf("%s cannot be installed for %s: %w%s", s.From, kind, err, s.advice(kinds))
			}
			for _, w := range wheels {
				if len(locked) > 0 && !locked[w.Key] && w.content == nil {
					return fmt.Errorf("%s is not the file whose SHA-256 %s has: lock the project again, or find out who replaced the package", w.Name, s.From)
				}
			}
			chosen[i] = append(installer[:1], wheels...)
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return nil, nil, err
	}
	spec, all := s.spec(kinds, chosen)
	text, err := os.ReadFile(filepath.Join(s.dir, s.From))
	if err != nil {
		return nil, nil, err
	}
	known := findLogins(t, withIncluded(s.dir, text))
	for i := range all {
		all[i].logins = known
	}
	if len(spec.Targets) == 0 {
		return nil, nil, fmt.Errorf("the project requires Python %s, and the nodes have Python %s", s.needs, strings.Join(spec.Excluded, " and "))
	}
	return spec, all, nil
}

// advice says how to do without the nodes that hold a deployment up.
func (s *Source) advice(kinds []Target) string {
	if slices.ContainsFunc(kinds, func(t Target) bool { return release(t.Python) != release(kinds[0].Python) }) {
		return "; nodes with a Python that requires-python in pyproject.toml leaves out need no packages"
	}
	return ""
}

// spec names each wheel once.
func (s *Source) spec(kinds []Target, chosen [][]Wheel) (spec *Spec, all []Wheel) {
	spec = &Spec{From: s.From, Lock: s.Lock}
	for i, kind := range kinds {
		if len(chosen[i]) == 0 {
			if python := release(kind.Python); !slices.Contains(spec.Excluded, python) {
				spec.Excluded = append(spec.Excluded, python)
			}
			continue
		}
		var places []int
		for _, w := range chosen[i] {
			place := slices.Index(spec.Blobs, w.Key)
			if place < 0 {
				place = len(all)
				all, spec.Blobs, spec.Names = append(all, w), append(spec.Blobs, w.Key), append(spec.Names, w.Name)
			}
			places = append(places, place)
		}
		kind.Tool, kind.Wheels = places[0], places[1:]
		spec.Targets = append(spec.Targets, kind)
	}
	return spec, all
}

var (
	hashes   = regexp.MustCompile(`--hash=sha256:([0-9a-f]{64})`)
	registry = regexp.MustCompile(`registry = "(https?://[^"]+)"`)
	clauses  = regexp.MustCompile(`([~=!<>]+)\s*([\w.*]+)`)
)

// packages are what to choose wheels of, and their SHA-256, if the file has them.
func (s *Source) packages(ctx context.Context, t tool, work string) (r request, locked map[string]bool, err error) {
	if s.reader != "" {
		r, locked, err = s.foreign(ctx, t, work)
		r.made = work
		return r, locked, err
	}
	r.file = s.From
	clean, err := decode.File(filepath.Join(s.dir, s.From))
	text := []byte(clean)
	if s.From == "uv.lock" && err == nil {
		r = request{args: []string{"--no-deps"}}
		for _, found := range registry.FindAllSubmatch(text, -1) {
			if index := string(found[1]); index != "https://pypi.org/simple" && !slices.Contains(r.args, index) {
				r.args = append(r.args, "--index-strategy", "unsafe-best-match", "--index", index) // safe, as the lock has the hashes
			}
		}
		text, err = t.run(ctx, "", "export", "--frozen", "--no-dev", "--no-emit-project", "--no-header", "--no-annotate", "--no-python-downloads")
		r.text = string(text)
	}
	if err == nil && (s.From == "uv.lock" || s.From == "requirements.txt") && len(folders(s.dir, text)) > 0 {
		text, err = t.withWheels(ctx, text, work)
		r.file, r.text = "", string(text)
	}
	r.made = work
	locked = map[string]bool{}
	for _, hash := range hashes.FindAllSubmatch(text, -1) {
		locked[string(hash[1])] = true
	}
	return r, locked, err
}

// condition is requires-python as a marker: where it does not hold, uv chooses nothing.
func condition(needs string) string {
	var all []string
	for _, clause := range clauses.FindAllStringSubmatch(needs, -1) {
		all = append(all, fmt.Sprintf("python_full_version %s '%s'", clause[1], clause[2]))
	}
	if len(all) == 0 {
		return ""
	}
	return "; " + strings.Join(all, " and ")
}
