package bundle

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// Link is a symlink that was not packed, with the reason.
type Link struct{ Path, Reason string }

// followLinks replaces symlinks that point outside the project with their target files, because the
// targets do not exist on the nodes. external holds the names of such files. A target that would
// make the project larger than maxSize bytes is omitted, since it is probably data that the nodes
// do not need.
func followLinks(dir string, names []string, maxSize int64) (all []string, external map[string]bool, skipped []Link, err error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, nil, nil, err
	}
	defer root.Close()
	projectDir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return nil, nil, nil, err
	}
	var links []string
	for _, name := range names {
		info, err := root.Lstat(name)
		if err != nil {
			return nil, nil, nil, err
		}
		if info.Mode()&fs.ModeSymlink != 0 {
			if _, err := root.Stat(name); err != nil {
				links = append(links, name)
				continue
			}
		}
		all, maxSize = append(all, name), maxSize-info.Size()
	}
	external = map[string]bool{}
	for _, name := range links {
		found, reason := linkTargets(projectDir, filepath.Join(dir, filepath.FromSlash(name)), maxSize)
		if reason != "" {
			skipped = append(skipped, Link{name, reason})
		}
		for _, relPath := range found {
			file := path.Join(name, relPath)
			info, err := os.Stat(filepath.Join(dir, filepath.FromSlash(file)))
			switch {
			case errors.Is(err, fs.ErrNotExist):
				skipped = append(skipped, Link{file, "the link is broken"})
			case err != nil:
				return nil, nil, nil, err
			case info.IsDir():
				skipped = append(skipped, Link{file, "the link points to a folder and is itself behind another link"})
			default:
				all, maxSize = append(all, file), maxSize-info.Size()
				external[file] = true
			}
		}
	}
	slices.Sort(all)
	return all, external, skipped, nil
}

const reasonTooLarge = "the link points to more data than --max-size allows"

// errTooLarge stops the walk of a directory.
var errTooLarge = errors.New("too large")

// linkTargets lists the files that a symlink points to, relative to the link, or returns the reason
// why the link is skipped.
func linkTargets(projectDir, link string, maxSize int64) (found []string, reason string) {
	target, err := filepath.EvalSymlinks(link)
	if err != nil {
		return nil, "the link is broken"
	}
	info, err := os.Stat(target)
	switch {
	case err != nil:
		return nil, "the link points to something that cannot be read"
	case isExcluded(filepath.Base(target), nil):
		return nil, "the link points to something that may be a secret"
	case info.Mode().IsRegular() && info.Size() > maxSize:
		return nil, reasonTooLarge
	case info.Mode().IsRegular():
		return []string{"."}, ""
	case !info.IsDir():
		return nil, "the link does not point to a regular file"
	case strings.HasPrefix(projectDir+string(filepath.Separator), strings.TrimSuffix(target, string(filepath.Separator))+string(filepath.Separator)):
		return nil, "the link points to a folder that contains the project itself"
	}
	size, count := int64(0), 0
	err = filepath.WalkDir(target, func(_ string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if info, err := e.Info(); err == nil && info.Mode().IsRegular() {
			size += info.Size()
		}
		if count++; size > maxSize || count > 20_000 {
			return errTooLarge
		}
		return nil
	})
	if err == nil {
		found, err = selectFiles(target, nil)
	}
	if errors.Is(err, errTooLarge) {
		return nil, reasonTooLarge
	}
	if err != nil {
		return nil, "the link points to something that cannot be read"
	}
	return found, ""
}
