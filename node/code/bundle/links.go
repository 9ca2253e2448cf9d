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

// Link is one that is not packed.
type Link struct{ Path, Why string }

// follow replaces links that lead out of a project by the files behind them, because nodes do not have these. outside are the names of such files. What would
// make the project larger than most bytes is left out, as it probably is data that the nodes do not need.
func follow(dir string, names []string, most int64) (all []string, outside map[string]bool, left []Link, err error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, nil, nil, err
	}
	defer root.Close()
	home, err := filepath.EvalSymlinks(dir)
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
		all, most = append(all, name), most-info.Size()
	}
	outside = map[string]bool{}
	for _, name := range links {
		found, why := behind(home, filepath.Join(dir, filepath.FromSlash(name)), most)
		if why != "" {
			left = append(left, Link{name, why})
		}
		for _, below := range found {
			file := path.Join(name, below)
			info, err := os.Stat(filepath.Join(dir, filepath.FromSlash(file)))
			switch {
			case errors.Is(err, fs.ErrNotExist):
				left = append(left, Link{file, "the link leads nowhere"})
			case err != nil:
				return nil, nil, nil, err
			case info.IsDir():
				left = append(left, Link{file, "the link leads to a folder, and lies behind another link"})
			default:
				all, most = append(all, file), most-info.Size()
				outside[file] = true
			}
		}
	}
	slices.Sort(all)
	return all, outside, left, nil
}

const tooMuch = "the link leads to more than --max-size allows"

// errMuch ends a look into a folder.
var errMuch = errors.New("it has too much")

// behind lists the files to which a link leads, relative to it, or says why it is left out.
func behind(home, link string, most int64) (found []string, why string) {
	target, err := filepath.EvalSymlinks(link)
	if err != nil {
		return nil, "the link leads nowhere"
	}
	info, err := os.Stat(target)
	switch {
	case err != nil:
		return nil, "the link leads to what cannot be read"
	case excluded(filepath.Base(target), nil):
		return nil, "the link leads to what may be a secret"
	case info.Mode().IsRegular() && info.Size() > most:
		return nil, tooMuch
	case info.Mode().IsRegular():
		return []string{"."}, ""
	case !info.IsDir():
		return nil, "the link leads to no file"
	case strings.HasPrefix(home+string(filepath.Separator), strings.TrimSuffix(target, string(filepath.Separator))+string(filepath.Separator)):
		return nil, "the link leads to a folder that has the project itself"
	}
	size, count := int64(0), 0
	err = filepath.WalkDir(target, func(_ string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if info, err := e.Info(); err == nil && info.Mode().IsRegular() {
			size += info.Size()
		}
		if count++; size > most || count > 20_000 {
			return errMuch
		}
		return nil
	})
	if err == nil {
		found, err = choose(target, nil)
	}
	if errors.Is(err, errMuch) {
		return nil, tooMuch
	}
	if err != nil {
		return nil, "the link leads to what cannot be read"
	}
	return found, ""
}
