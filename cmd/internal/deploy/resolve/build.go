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
	"time"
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
func (r *request) withWheels(ctx context.Context, t uvTool, text []byte) ([]byte, error) {
	for _, pkgDir := range localDirs(t.dir, text) {
		built, err := r.builder.fromDirectory(ctx, r.target, pkgDir)
		if err != nil {
			return nil, fmt.Errorf("folder %s: %w", pkgDir, err)
		}
		wheel, err := writeTemp(r.workDir, built.Name, string(built.content))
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

// build builds a wheel from a directory and returns its path.
func (t uvTool) build(ctx context.Context, pkgDir, outDir string) (string, error) {
	var files []string
	size := int64(0)
	err := walk(pkgDir, func(name string, info fs.FileInfo) error {
		if pkgDir != filepath.Clean(t.dir) || shouldCopy(name, info.Size(), size) {
			files = append(files, name)
			size += info.Size()
		}
		return nil
	})
	if err != nil {
		return "", err
	}
	t.version = unknownVersion
	return t.buildCopy(ctx, pkgDir, files, outDir)
}

// buildDirectory matches the files in the directories that setuptools, scikit-build and Cargo reuse.
var buildDirectory = regexp.MustCompile(
	`(^|/)(build/(lib|temp|bdist)[./]|build/cp3\d|_skbuild/|target/(debug|release|maturin)/|[^/]+\.egg-info/)`,
)

// IsBuildOutput reports whether a slash-separated path is in the output directory of a build tool.
func IsBuildOutput(name string) bool { return buildDirectory.MatchString(name) }

// sourceAge returns how old a copied file appears to be. Build tools skip an output that is newer than its
// source, so a file that may be generated must be older than any that it may be generated from.
func sourceAge(name string) time.Duration {
	switch filepath.Ext(name) {
	case ".o", ".a", ".so", ".dylib", ".pyd":
		return 2 * time.Hour
	case ".c", ".cc", ".cpp", ".cxx":
		return time.Hour
	}
	return 0
}

// buildCopy builds a wheel from some files of a directory, and returns its path. It builds a copy,
// because build tools leave files next to the source, and reuse those of earlier builds.
func (t uvTool) buildCopy(ctx context.Context, pkgDir string, files []string, outDir string) (string, error) {
	parent, err := os.MkdirTemp(outDir, "build-*")
	if err != nil {
		return "", err
	}
	sourceDir := filepath.Join(parent, "source")
	now := time.Now()
	for _, name := range files {
		if IsBuildOutput(filepath.ToSlash(name)) {
			continue
		}
		modified := now.Add(-sourceAge(name))
		if err := copyFile(filepath.Join(pkgDir, name), filepath.Join(sourceDir, name), modified); err != nil {
			return "", err
		}
	}
	if file := filepath.Join(sourceDir, "pyproject.toml"); !exists(file) { // also support projects with only setup.cfg
		const legacy = "[build-system]\nrequires = [\"setuptools\"]\nbuild-backend = \"setuptools.build_meta:__legacy__\"\n"
		if err := os.WriteFile(file, []byte(legacy), 0o600); err != nil {
			return "", err
		}
	}
	return t.buildWheel(ctx, sourceDir, filepath.Join(parent, "wheel"))
}

// copyFile copies a file, or a symlink that does not lead to one.
func copyFile(source, target string, modified time.Time) error {
	if err := os.MkdirAll(filepath.Dir(target), 0o755); err != nil {
		return err
	}
	info, err := os.Stat(source)
	if err != nil || info.IsDir() {
		link, err := os.Readlink(source)
		if err != nil {
			return err
		}
		return os.Symlink(link, target)
	}
	content, err := os.ReadFile(source)
	if err != nil {
		return err
	}
	if err := os.WriteFile(target, content, info.Mode().Perm()|0o600); err != nil {
		return err
	}
	return os.Chtimes(target, modified, modified)
}

// buildWheel builds a directory or a source distribution into out, and returns the wheel's path.
func (t uvTool) buildWheel(ctx context.Context, source, out string) (string, error) {
	args := []string{"build", "--wheel", "--no-python-downloads", "--out-dir", out, source}
	if t.python != "" {
		args = append(args, "--python", t.python)
	}
	if _, err := t.run(ctx, "", args...); err != nil {
		return "", errors.New(shortenLog(err.Error()))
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

// maxLogLines limits each of the two parts of a failed build's output that its error has.
const maxLogLines = 25

var (
	// uvSummary matches what uv prints after the output of a backend that has failed.
	uvSummary = regexp.MustCompile(`(?s)\nerror: Failed to build [^\n]*\s+[cC]ause[^\n]*backend returned an error.*`)
	errorLine = regexp.MustCompile(`(?i)\berror(\[\w+\])?:`)
)

// shortenLog returns the output of a failed build from its first error, and its end.
func shortenLog(output string) string {
	lines := strings.Split(strings.TrimSpace(uvSummary.ReplaceAllString(output, "")), "\n")
	end := max(len(lines)-maxLogLines, 0)
	first := slices.IndexFunc(lines[:end], errorLine.MatchString)
	if first < 0 {
		first = end
	}
	shown := slices.Concat(lines[first:min(first+maxLogLines, end)], lines[end:])
	if len(shown) < len(lines) {
		const format = "(%d of %d lines of output: 'uv build --wheel' or 'uv pip install -v' shows all)"
		shown = append(shown, fmt.Sprintf(format, len(shown), len(lines)))
	}
	return "\n  " + strings.Join(shown, "\n  ")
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
			isCache := exists(filepath.Join(path, "CACHEDIR.TAG")) // such as Cargo's target
			if e.Name()[0] == '.' || isCache || statErr == nil || isOutput || strings.HasSuffix(name, ".egg-info") {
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
