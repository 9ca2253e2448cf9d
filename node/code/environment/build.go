package environment

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Folders that packages are made of: members of a workspace, and what requirements name by a path. They become wheels on the machine of the client.

// folderLine matches a requirement that may be a folder, with its marker.
var folderLine = regexp.MustCompile(`(?m)^[ \t]*(?:(?:-e|--editable)[ \t=]+)?(?:file://)?([./][^\s;\[#]*)([ \t]*;[^\n\\]*)?[ \t\r]*\\?$`)

// folders are the directories that a text like requirements.txt names, without the project itself.
func folders(dir string, text []byte) (all []string) {
	for _, found := range folderLine.FindAllSubmatch(text, -1) {
		folder := absolute(dir, string(found[1]))
		if info, err := os.Stat(folder); err == nil && info.IsDir() && folder != filepath.Clean(dir) && !slices.Contains(all, folder) {
			all = append(all, folder)
		}
	}
	return all
}

func absolute(dir, name string) string {
	if filepath.IsAbs(name) {
		return filepath.Clean(name)
	}
	return filepath.Join(dir, filepath.FromSlash(name))
}

// withWheels replaces the folders in a text like requirements.txt by wheels of them, which are written to a directory.
func (t tool) withWheels(ctx context.Context, text []byte, to string) ([]byte, error) {
	for _, folder := range folders(t.dir, text) {
		wheel, err := t.build(ctx, folder, to)
		if err != nil {
			return nil, err
		}
		text = folderLine.ReplaceAllFunc(text, func(line []byte) []byte {
			parts := folderLine.FindSubmatch(line)
			if absolute(t.dir, string(parts[1])) != folder {
				return line
			}
			return slices.Concat([]byte(filepath.ToSlash(wheel)), parts[2])
		})
	}
	return text, nil
}

// maxSource is how large the files are that can say what a project requires, and maxCopied how many bytes of a project are copied before only its code is.
const maxSource, maxCopied = 10 << 20, 100 << 20

// code are the endings of files that a build may need.
var code = []string{"", ".py", ".toml", ".cfg", ".txt", ".in", ".md", ".rst", ".pyx", ".c", ".cc", ".cpp", ".h"}

// counts tells whether a file can say what the project itself requires, after so many bytes of others: there may be any amount of data beside the code.
func counts(name string, size, copied int64) bool {
	return size <= maxSource && (copied <= maxCopied || slices.Contains(code, filepath.Ext(name)))
}

// build makes a wheel of a folder, and returns its file. Tools leave files beside the code that they build, so they get a copy.
func (t tool) build(ctx context.Context, folder, to string) (string, error) {
	copied, err := os.MkdirTemp(to, "source-*")
	if err != nil {
		return "", err
	}
	out, err := os.MkdirTemp(to, "wheel-*")
	if err != nil {
		return "", err
	}
	size := int64(0)
	err = walk(folder, func(name string, info fs.FileInfo) error {
		if folder == filepath.Clean(t.dir) && !counts(name, info.Size(), size) {
			return nil
		}
		size += info.Size()
		content, err := os.ReadFile(filepath.Join(folder, name))
		if err == nil {
			err = os.MkdirAll(filepath.Dir(filepath.Join(copied, name)), 0o755)
		}
		if err == nil {
			err = os.WriteFile(filepath.Join(copied, name), content, info.Mode().Perm()|0o600)
		}
		return err
	})
	if _, missing := os.Stat(filepath.Join(copied, "pyproject.toml")); err == nil && missing != nil { // setup.cfg alone is enough for us
		err = os.WriteFile(filepath.Join(copied, "pyproject.toml"), []byte("[build-system]\nrequires = [\"setuptools\"]\nbuild-backend = \"setuptools.build_meta:__legacy__\"\n"), 0o600)
	}
	if err == nil {
		_, err = t.run(ctx, "", "build", "--wheel", "--no-python-downloads", "--out-dir", out, copied)
	}
	if err != nil {
		return "", fmt.Errorf("no wheel can be made of the folder %s, and 'uv build --wheel' there says more: %w", folder, err)
	}
	made, err := filepath.Glob(filepath.Join(out, "*.whl"))
	if err == nil && len(made) != 1 {
		err = fmt.Errorf("uv has made %d wheels of the folder %s", len(made), folder)
	}
	if err != nil {
		return "", err
	}
	return made[0], nil
}

// walk visits the files of a folder that a package may be made of: no hidden ones, and none that tools leave there.
func walk(folder string, visit func(name string, info fs.FileInfo) error) error {
	return filepath.WalkDir(folder, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name, err := filepath.Rel(folder, path)
		if err != nil || name == "." {
			return err
		}
		if e.IsDir() {
			_, notVirtual := os.Stat(filepath.Join(path, "pyvenv.cfg"))
			if e.Name()[0] == '.' || notVirtual == nil || slices.Contains([]string{"__pycache__", "build", "dist", "node_modules"}, e.Name()) || strings.HasSuffix(name, ".egg-info") {
				return fs.SkipDir
			}
			return nil
		}
		info, err := os.Stat(path) // of what a link leads to
		if errors.Is(err, fs.ErrNotExist) || err == nil && !info.Mode().IsRegular() {
			return nil
		}
		if err != nil {
			return err
		}
		return visit(name, info)
	})
}

// digest changes whenever a file of a folder does.
func digest(folder string) []byte {
	sum := sha256.New()
	err := walk(folder, func(name string, _ fs.FileInfo) error {
		file, err := os.Open(filepath.Join(folder, name))
		if err != nil {
			return err
		}
		defer file.Close()
		content := sha256.New()
		_, err = io.Copy(content, file)
		fmt.Fprintf(sum, "%q %x\n", name, content.Sum(nil))
		return err
	})
	return fmt.Appendf(nil, "%s %v\n", hex.EncodeToString(sum.Sum(nil)), err) // building it will fail, too
}
