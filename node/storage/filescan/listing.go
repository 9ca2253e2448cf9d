package filescan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// MaxFiles is the maximum number of files that the patterns of a trigger may match.
const MaxFiles = state.MaxTriggerFiles

var errTooManyFiles = fmt.Errorf("more than %d files match: move old files elsewhere, or narrow the pattern", MaxFiles)

// File is an entry of a listing.
type File struct {
	Path string
	// Modified is the modification time in Unix milliseconds.
	Size, Modified int64
	// ChangeTime is the ctime in nanoseconds. Unlike Modified, it cannot be set by the writer.
	ChangeTime int64
	// ETag is set for objects in S3.
	ETag string

	root int // the length of the pattern's Folder in Path
}

// Listing holds the files that the patterns of a trigger match.
type Listing struct {
	Files []File

	source     *state.Source
	exclusions Exclusions
	limit      int

	markers    map[string]File   // by path
	otherFiles []File            // files that are not inputs, if a marker applies to a tree
	incoming   map[string]string // temporary files of rsync, mapped to their matching final paths
	downloads  map[string]bool   // the stems of .part files, with their directories
	unmatched  map[string]bool
	excluded   tally
	unreadable tally // directories
}

// NewListing returns an empty listing for a trigger.
func NewListing(s *state.Source) (*Listing, error) {
	exclusions, err := ParseExclusions(s.Exclude)
	return &Listing{source: s, exclusions: exclusions, limit: MaxFiles,
		markers: map[string]File{}, incoming: map[string]string{}, downloads: map[string]bool{}, unmatched: map[string]bool{}}, err
}

// add records the file p.Folder+rest. It calls stat only if the file is relevant to the trigger.
func (l *Listing) add(p Pattern, rest string, stat func() (File, bool)) error {
	name, marker := path.Base(rest), l.source.Marker
	isMarker := marker != "" && (name == marker || strings.HasPrefix(marker, ".") && strings.HasSuffix(name, marker))
	if !isMarker && !l.isInput(p, rest) {
		if isTreeMarker(marker) && len(l.otherFiles) < MaxFiles && !l.exclusions.match(p.Folder, rest) {
			if f, ok := stat(); ok {
				f.root = len(p.Folder)
				l.otherFiles = append(l.otherFiles, f)
			}
		}
		return nil
	}
	f, ok := stat()
	f.root = len(p.Folder)
	switch {
	case !ok:
	case isMarker:
		l.markers[f.Path] = f
	case len(l.Files) == l.limit:
		return errTooManyFiles
	default:
		l.Files = append(l.Files, f)
	}
	return nil
}

// isInput reports whether a file is input for the trigger. If not, it records the reason.
func (l *Listing) isInput(p Pattern, rest string) bool {
	name, matched := path.Base(rest), matches(p.parts, strings.Split(rest, "/"), false)
	skipped := p.skips(name, false)
	if matched && !skipped && !l.exclusions.match(p.Folder, rest) {
		return true
	}
	if strings.HasSuffix(name, ".part") {
		l.downloads[stem(p.Folder+rest)] = true
	}
	switch {
	case matched:
		l.excluded.add(p.Folder + rest)
	case strings.HasPrefix(name, "."):
		final, ok := rsyncTarget(rest)
		if ok && matches(p.parts, strings.Split(final, "/"), false) && !p.skips(path.Base(final), false) && !l.exclusions.match(p.Folder, final) {
			l.incoming[p.Folder+rest] = p.Folder + final
		}
	case !skipped && len(l.unmatched) < MaxFiles:
		l.unmatched[p.Folder+rest] = true
	}
	return false
}

// stem returns a path without the extensions of its file name.
func stem(file string) string {
	name, _, _ := strings.Cut(path.Base(file), ".")
	return directory(file) + name
}

// shouldEnter reports whether something below the directory p.Folder+rest can be input for the
// trigger.
func (l *Listing) shouldEnter(p Pattern, rest string) bool {
	if !matches(p.parts, strings.Split(rest, "/"), true) {
		return false
	}
	// The empty name after the slash matches exclusions such as done/*.
	if p.skips(path.Base(rest), true) || l.exclusions.match(p.Folder, rest+"/") {
		l.excluded.add(p.Folder + rest + "/")
		return false
	}
	return true
}

// AddFolder lists the directory of a pattern, and the subdirectories that may contain matches. A
// directory name without wildcards matches all files in that directory.
func (l *Listing) AddFolder(ctx context.Context, p Pattern) error {
	if dir, isLiteral := p.asDirectory(); isLiteral {
		if info, err := os.Stat(dir.Folder); err == nil && info.IsDir() {
			p = dir
		}
	}
	err := l.walk(ctx, p, "")
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("folder %s does not exist", path.Clean(p.Folder))
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("folder %s is not readable by the user that runs tasks", path.Clean(p.Folder))
	}
	return err
}

func (l *Listing) walk(ctx context.Context, p Pattern, subdir string) error {
	entries, err := os.ReadDir(p.Folder + subdir)
	for _, e := range entries {
		if err != nil || ctx.Err() != nil {
			break
		}
		rest := subdir + e.Name()
		isDir := e.IsDir()
		if e.Type() == fs.ModeSymlink && !slices.Contains(p.parts, "**") { // with **, links could form a cycle
			info, err := os.Stat(p.Folder + rest)
			isDir = err == nil && info.IsDir()
		}
		switch {
		case !isDir:
			var statErr error
			err = l.add(p, rest, func() (f File, ok bool) {
				f, ok, statErr = stat(p.Folder + rest)
				return f, ok
			})
			if statErr != nil && matches(p.parts, strings.Split(rest, "/"), false) {
				err = statErr
			}
		case l.shouldEnter(p, rest):
			if err = l.walk(ctx, p, rest+"/"); errors.Is(err, fs.ErrPermission) {
				l.unreadable.add(p.Folder + rest)
				err = nil
			} else if errors.Is(err, fs.ErrNotExist) {
				err = nil
			}
		}
	}
	return cmp.Or(err, ctx.Err())
}

// stat describes a file. ok is false if it no longer exists or is not a regular file.
func stat(name string) (f File, ok bool, err error) {
	info, err := os.Stat(name)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ELOOP) {
		return f, false, nil
	}
	if err != nil {
		return f, false, err
	}
	return File{Path: name, Size: info.Size(), Modified: info.ModTime().UnixMilli(), ChangeTime: changeTime(info)}, info.Mode().IsRegular(), nil
}

// Unchanged reports whether an open file still has the size and modification time that it had when
// it was listed.
func (f File) Unchanged(opened *os.File) bool {
	info, err := opened.Stat()
	return err == nil && info.Size() == f.Size && info.ModTime().UnixMilli() == f.Modified
}

// sampleSize is the maximum number of paths that Sample returns.
const sampleSize = 64

// Sample returns the first paths that a pattern of the trigger matches on this machine. Nodes
// compare them to find out whether they see the same directory.
func Sample(ctx context.Context, s *state.Source, p Pattern) (paths []string, err error) {
	l, err := NewListing(&state.Source{Exclude: s.Exclude})
	if err != nil {
		return nil, err
	}
	l.limit = sampleSize
	if err := l.AddFolder(ctx, p); err != nil && !errors.Is(err, errTooManyFiles) {
		return nil, err
	}
	for _, f := range l.Files {
		paths = append(paths, f.Path)
	}
	return paths, nil
}
