package newfiles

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

	"github.com/coflux-mesh/coflux/node/s3"
)

// MaxFiles is how many files the patterns of a trigger may match.
const MaxFiles = 500_000

// ErrTooMany refuses more than that.
var ErrTooMany = fmt.Errorf("more than %d files match: move old ones away, or narrow the pattern", MaxFiles)

// Listing has the files that the patterns of a trigger match.
type Listing struct {
	// Marker is that of the trigger, "" for none.
	Marker string
	Files  []File
	others map[string]bool // the paths of files that one of the patterns does not match
	// Closed is a folder below that of a pattern which may not be read, "" for none.
	Closed  string
	markers map[string]int64 // their times, by path
}

// unfinished are the endings with which programs write files before they rename them.
var unfinished = []string{".part", ".partial", ".filepart", ".crdownload", ".tmp", "~"}

// Add takes a file of which the path below the folder of a pattern is rest. stat is called only if the file matters.
func (l *Listing) Add(p Pattern, rest string, stat func() (File, bool)) error {
	name, last := path.Base(rest), p.parts[len(p.parts)-1]
	marks := l.Marker != "" && (name == l.Marker || strings.HasPrefix(l.Marker, ".") && strings.HasSuffix(name, l.Marker))
	temporary := strings.HasPrefix(name, "~$") || slices.ContainsFunc(unfinished, func(end string) bool {
		return strings.HasSuffix(name, end) && !strings.HasSuffix(last, end)
	})
	if !marks && (temporary || !matches(p.parts, strings.Split(rest, "/"), false)) {
		if l.others == nil {
			l.others = map[string]bool{}
		}
		if !temporary && !strings.HasPrefix(name, ".") && len(l.others) < MaxFiles {
			l.others[p.Folder+rest] = true
		}
		return nil
	}
	switch f, ok := stat(); {
	case !ok:
	case marks && l.markers == nil:
		l.markers = map[string]int64{f.Path: f.Changed}
	case marks:
		l.markers[f.Path] = f.Changed
	case len(l.Files) == MaxFiles:
		return ErrTooMany
	default:
		l.Files = append(l.Files, f)
	}
	return nil
}

// Others names the first of the files that no pattern matches, and counts them. Hidden and unfinished ones are not among them.
func (l *Listing) Others() (first string, count int) {
	for _, f := range l.Files {
		delete(l.others, f.Path)
	}
	for name := range l.others {
		first = min(cmp.Or(first, name), name)
	}
	return first, len(l.others)
}

// AddFolder lists the folder of a pattern, and those below it in which something may match. The plain name of a folder means all its files.
func (l *Listing) AddFolder(ctx context.Context, p Pattern) error {
	if name := p.Folder + p.parts[0]; !strings.ContainsAny(name, "*?[") {
		if info, err := os.Stat(name); err == nil && info.IsDir() {
			p = Pattern{Folder: name + "/", parts: []string{"*"}}
		}
	}
	err := l.walk(ctx, p, "")
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("the folder %s does not exist", path.Clean(p.Folder))
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("the folder %s may not be read by the user that runs tasks", path.Clean(p.Folder))
	}
	return err
}

func (l *Listing) walk(ctx context.Context, p Pattern, below string) error {
	entries, err := os.ReadDir(p.Folder + below)
	for _, e := range entries {
		if err != nil || ctx.Err() != nil {
			break
		}
		rest := below + e.Name()
		isDir := e.IsDir()
		if e.Type() == fs.ModeSymlink && !slices.Contains(p.parts, "**") { // with **, links could lead in a circle
			info, err := os.Stat(p.Folder + rest)
			isDir = err == nil && info.IsDir()
		}
		switch {
		case !isDir:
			var failed error
			err = l.Add(p, rest, func() (f File, ok bool) {
				f, ok, failed = Stat(p.Folder + rest)
				return f, ok
			})
			err = errors.Join(err, failed)
		case matches(p.parts, strings.Split(rest, "/"), true):
			if err = l.walk(ctx, p, rest+"/"); errors.Is(err, fs.ErrPermission) {
				l.Closed, err = p.Folder+rest, nil
			} else if errors.Is(err, fs.ErrNotExist) {
				err = nil
			}
		}
	}
	return errors.Join(err, ctx.Err())
}

// Stat describes a file. ok is false if it is gone, or is no ordinary file.
func Stat(name string) (f File, ok bool, err error) {
	info, err := os.Stat(name)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ELOOP) {
		return f, false, nil
	}
	if err != nil {
		return f, false, err
	}
	return File{Path: name, Size: info.Size(), Changed: info.ModTime().UnixMilli()}, info.Mode().IsRegular(), nil
}

// AddBucket lists a bucket that was opened at the folder of a pattern.
func (l *Listing) AddBucket(ctx context.Context, p Pattern, bucket *s3.Bucket) error {
	for o, err := range bucket.Keys(ctx) {
		if err == nil && o.Key != "" && !strings.HasSuffix(o.Key, "/") { // consoles make such objects for folders
			err = l.Add(p, o.Key, func() (File, bool) {
				return File{Path: p.Folder + o.Key, Size: o.Size, Changed: o.Written.UnixMilli()}, true
			})
		}
		if err != nil {
			return err
		}
	}
	return nil
}
