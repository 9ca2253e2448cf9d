package resolve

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
	"runtime"
	"slices"
	"strings"
)

// Local package directories are workspace members and requirements given by path. They are built
// into wheels on the client's machine.

// localDirLine matches a requirement that may be a directory, with its marker.
var localDirLine = regexp.MustCompile(`(?m)^[ \t]*(?:(?:-e|--editable)[ \t=]+)?(?:file://)?([./][^\s;\[#]*)([ \t]*;[^\n\\]*)?[ \t\r]*\\?$`)

// localDirs returns the directories named in requirements.txt-style text, excluding the project
// itself.
func localDirs(dir string, text []byte) (dirs []string) {
	for _, match := range localDirLine.FindAllSubmatch(text, -1) {
		pkgDir := absPath(dir, string(match[1]))
		if info, err := os.Stat(pkgDir); err == nil && info.IsDir() && pkgDir != filepath.Clean(dir) && !slices.Contains(dirs, pkgDir) {
			dirs = append(dirs, pkgDir)
		}
	}
	return dirs
}

// absPath resolves a name, which may be the path of a file URL, against dir.
func absPath(dir, name string) string {
	name = trimSlashBeforeDrive(name, runtime.GOOS)
	if filepath.IsAbs(name) {
		return filepath.Clean(name)
	}
	return filepath.Join(dir, filepath.FromSlash(name))
}

// withWheels replaces the directories in requirements.txt-style text with wheels built from them.
// The wheels are written to outDir.
func (t uvTool) withWheels(ctx context.Context, text []byte, outDir string) ([]byte, error) {
	for _, pkgDir := range localDirs(t.dir, text) {
		wheel, err := t.build(ctx, pkgDir, outDir)
		if err != nil {
			return nil, err
		}
		text = localDirLine.ReplaceAllFunc(text, func(line []byte) []byte {
			parts := localDirLine.FindSubmatch(line)
			if absPath(t.dir, string(parts[1])) != pkgDir {
				return line
			}
			return slices.Concat([]byte(filepath.ToSlash(wheel)), parts[2])
		})
	}
	return text, nil
}

// maxSource is the maximum size of a file that can declare a project's requirements. After
// maxCopied bytes of a project have been copied, only source files are copied.
const maxSource, maxCopied = 10 << 20, 100 << 20

// sourceExts lists the extensions of files that a build may need.
var sourceExts = []string{"", ".py", ".toml", ".cfg", ".txt", ".in", ".md", ".rst", ".pyx", ".c", ".cc", ".cpp", ".h"}

// shouldCopy reports whether to copy a file for the build of the project itself, given the number
// of bytes already copied. Only files that may declare its requirements are needed, and a project
// may contain any amount of data besides its code.
func shouldCopy(name string, size, copied int64) bool {
	return size <= maxSource && (copied <= maxCopied || slices.Contains(sourceExts, filepath.Ext(name)))
}

// build builds a wheel from a directory and returns its path. It builds from a copy, because build
// tools leave files next to the source.
func (t uvTool) build(ctx context.Context, pkgDir, outDir string) (string, error) {
	sourceDir, err := os.MkdirTemp(outDir, "source-*")
	if err != nil {
		return "", err
	}
	out, err := os.MkdirTemp(outDir, "wheel-*")
	if err != nil {
		return "", err
	}
	size := int64(0)
	err = walk(pkgDir, func(name string, info fs.FileInfo) error {
		if pkgDir == filepath.Clean(t.dir) && !shouldCopy(name, info.Size(), size) {
			return nil
		}
		size += info.Size()
		content, err := os.ReadFile(filepath.Join(pkgDir, name))
		if err == nil {
			err = os.MkdirAll(filepath.Dir(filepath.Join(sourceDir, name)), 0o755)
		}
		if err == nil {
			err = os.WriteFile(filepath.Join(sourceDir, name), content, info.Mode().Perm()|0o600)
		}
		return err
	})
	if _, statErr := os.Stat(filepath.Join(sourceDir, "pyproject.toml")); err == nil && statErr != nil { // also support projects with only setup.cfg
		err = os.WriteFile(filepath.Join(sourceDir, "pyproject.toml"), []byte("[build-system]\nrequires = [\"setuptools\"]\nbuild-backend = \"setuptools.build_meta:__legacy__\"\n"), 0o600)
	}
	var wheel string
	if err == nil {
		t.noTags = true
		wheel, err = t.buildWheel(ctx, sourceDir, out)
	}
	if err != nil {
		return "", fmt.Errorf("cannot build a wheel from folder %s (run 'uv build --wheel' there for details): %w", pkgDir, err)
	}
	return wheel, nil
}

// buildWheel builds a directory or a source distribution into out, and returns the wheel's path.
func (t uvTool) buildWheel(ctx context.Context, source, out string) (string, error) {
	if _, err := t.run(ctx, "", "build", "--wheel", "--no-python-downloads", "--out-dir", out, source); err != nil {
		return "", err
	}
	wheels, err := filepath.Glob(filepath.Join(out, "*.whl"))
	if err == nil && len(wheels) != 1 {
		err = fmt.Errorf("uv built %d wheels", len(wheels))
	}
	if err != nil {
		return "", err
	}
	return wheels[0], nil
}

// walk visits the files of a directory that may be part of a package, skipping hidden directories
// and build artifacts.
func walk(dir string, visit func(name string, info fs.FileInfo) error) error {
	return filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name, err := filepath.Rel(dir, path)
		if err != nil || name == "." {
			return err
		}
		if e.IsDir() {
			_, statErr := os.Stat(filepath.Join(path, "pyvenv.cfg"))
			isOutput := slices.Contains([]string{"__pycache__", "build", "dist", "node_modules"}, e.Name()) && !exists(filepath.Join(path, "__init__.py"))
			if e.Name()[0] == '.' || statErr == nil || isOutput || strings.HasSuffix(name, ".egg-info") {
				return fs.SkipDir
			}
			return nil
		}
		info, err := os.Stat(path) // follows symlinks
		if errors.Is(err, fs.ErrNotExist) || err == nil && !info.Mode().IsRegular() {
			return nil
		}
		if err != nil {
			return err
		}
		return visit(name, info)
	})
}

// digest returns a hash that changes whenever a file in the directory does. It also accepts a file.
func digest(dir string) []byte {
	if content, err := os.ReadFile(dir); err == nil {
		return []byte(hashOf(content))
	}
	sum := sha256.New()
	err := walk(dir, func(name string, _ fs.FileInfo) error {
		file, err := os.Open(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		defer file.Close()
		fileHash := sha256.New()
		_, err = io.Copy(fileHash, file)
		fmt.Fprintf(sum, "%q %x\n", name, fileHash.Sum(nil))
		return err
	})
	return fmt.Appendf(nil, "%s %v\n", hex.EncodeToString(sum.Sum(nil)), err) // on error, the build will fail too
}
