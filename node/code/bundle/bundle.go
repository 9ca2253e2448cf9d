// Package bundle packs a project's files into one blob and unpacks them on the nodes.
package bundle

import (
	"archive/tar"
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/coflux-mesh/coflux/node/text/bytesize"
)

// DefaultMaxSize is the default limit on the total size of a project's files, in bytes.
const DefaultMaxSize = 100 << 20

// Options selects the contents of a bundle.
type Options struct {
	Include []string // patterns to pack even if Git or the built-in exclusions omit them
	MaxSize int64    // total size in bytes; 0 = DefaultMaxSize
	Only    []string // slash-separated files to pack; nil = the project's files
	Modes   Modes    // of an unpacked bundle; used on Windows, whose files have lost them
}

// Bundle is a packed project. The same files always produce the same bytes.
type Bundle struct {
	Content []byte // a tar with paths relative to the directory, compressed with zstd
	Key     string // hex SHA-256 of Content, which is its blob key
	Files   []string
	Size    int64 // total size of the files before packing, in bytes
	Skipped []Link

	dir      string
	goos     string          // the system that packs
	modes    Modes           // see Options
	external map[string]bool // Files reached through symlinks that leave the project
}

// TooLargeError is returned for a project that is larger than MaxSize.
type TooLargeError struct {
	Size, MaxSize int64
	Largest       []File // the ten largest files, largest first
}

// File is a file of a project.
type File struct {
	Path string
	Size int64
}

func (e *TooLargeError) Error() string {
	var b strings.Builder
	fmt.Fprintf(
		&b,
		"the project is %s, which exceeds %s. Its largest files:",
		bytesize.Format(float64(e.Size)),
		bytesize.Format(float64(e.MaxSize)),
	)
	for _, f := range e.Largest {
		fmt.Fprintf(&b, "\n  %10s  %s", bytesize.Format(float64(f.Size)), f.Path)
	}
	return b.String()
}

// Pack packs the project in dir: the files that Git tracks or does not ignore, except for secrets
// and virtual environments.
func Pack(dir string, o Options) (*Bundle, error) {
	b, err := Select(dir, o)
	if err != nil {
		return nil, err
	}
	return b, b.Pack(nil)
}

// Select is like Pack, but leaves Content and Key to Bundle.Pack.
func Select(dir string, o Options) (*Bundle, error) {
	root, err := openTree(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	names := o.Only
	if names == nil {
		if names, err = selectFiles(dir, o.Include); err != nil {
			return nil, err
		}
	}
	maxSize := cmp.Or(o.MaxSize, DefaultMaxSize)
	b := &Bundle{dir: dir, goos: runtime.GOOS, modes: o.Modes}
	if names, b.external, b.Skipped, err = followLinks(dir, names, maxSize); err != nil {
		return nil, err
	}
	if err := b.measure(root, names, maxSize); err != nil {
		return nil, err
	}
	return b, nil
}

// Pack sets Content and Key. It adds or replaces the generated files, without listing them in Files.
func (b *Bundle) Pack(generated map[string]string) error {
	root, err := openTree(b.dir)
	if err != nil {
		return err
	}
	defer root.Close()
	var out bytes.Buffer
	compressor, err := zstd.NewWriter(&out, zstd.WithEncoderConcurrency(1)) // concurrency would make block boundaries nondeterministic
	if err != nil {
		return err
	}
	tw := tar.NewWriter(compressor)
	isExecutable := newExecutableRule(b.dir, b.goos, b.modes)
	for _, name := range b.Files {
		if _, replaced := generated[name]; replaced {
			continue
		}
		if err := b.add(tw, root, name, isExecutable); err != nil {
			return fmt.Errorf("pack %s: %w", filepath.Join(b.dir, name), err)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(generated)) {
		mode := int64(0o644)
		if IsMachineCode(generated[name]) {
			mode = 0o755
		}
		if err := writeFile(tw, name, []byte(generated[name]), mode); err != nil {
			return err
		}
	}
	if err := errors.Join(tw.Close(), compressor.Close()); err != nil {
		return err
	}
	sum := sha256.Sum256(out.Bytes())
	b.Content, b.Key = out.Bytes(), hex.EncodeToString(sum[:])
	return nil
}

// Fingerprint returns a hash that changes whenever a file of the project or the list of files
// changes. It does not read file contents.
func Fingerprint(dir string, o Options) (string, error) {
	names, err := selectFiles(dir, o.Include)
	if err != nil {
		return "", err
	}
	names, external, _, err := followLinks(dir, names, cmp.Or(o.MaxSize, DefaultMaxSize))
	if err != nil {
		return "", err
	}
	sum := sha256.New()
	for _, name := range names {
		stat := os.Lstat
		if external[name] {
			stat = os.Stat
		}
		info, err := stat(filepath.Join(dir, filepath.FromSlash(name)))
		if err != nil {
			return "", err
		}
		fmt.Fprintln(sum, name, info.Size(), info.ModTime().UnixNano(), info.Mode())
	}
	return hex.EncodeToString(sum.Sum(nil)), nil
}

// measure fills in Files and Size.
func (b *Bundle) measure(root *tree, names []string, maxSize int64) error {
	var files []File
	for _, name := range names {
		info, err := b.stat(root, name)
		if err != nil {
			return err
		}
		if info.Mode()&fs.ModeSymlink == 0 && !info.Mode().IsRegular() {
			continue // a socket or a pipe
		}
		b.Files = append(b.Files, name)
		b.Size += info.Size()
		files = append(files, File{name, info.Size()})
	}
	if b.Size <= maxSize {
		return nil
	}
	slices.SortStableFunc(files, func(a, b File) int { return cmp.Compare(b.Size, a.Size) })
	return &TooLargeError{Size: b.Size, MaxSize: maxSize, Largest: files[:min(10, len(files))]}
}

// stat returns the FileInfo of a file, or of a symlink within the project.
func (b *Bundle) stat(root *tree, name string) (fs.FileInfo, error) {
	if b.external[name] {
		return os.Stat(filepath.Join(b.dir, filepath.FromSlash(name)))
	}
	return root.Lstat(name)
}

func (b *Bundle) add(tw *tar.Writer, root *tree, name string, isExecutable executableRule) error {
	info, err := b.stat(root, name)
	if err != nil {
		return err
	}
	if info.Mode()&fs.ModeSymlink != 0 {
		target, err := root.Readlink(name)
		if err != nil {
			return err
		}
		return tw.WriteHeader(&tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: filepath.ToSlash(target), Mode: 0o777})
	}
	read := root.ReadFile
	if b.external[name] {
		read = func(name string) ([]byte, error) { return os.ReadFile(filepath.Join(b.dir, filepath.FromSlash(name))) }
	}
	content, err := read(name)
	if err != nil {
		return err
	}
	if !isExecutable(name, info.Mode(), content) {
		return writeFile(tw, name, content, 0o644)
	}
	return writeFile(tw, name, runnableScript(content), 0o755)
}

func writeFile(tw *tar.Writer, name string, content []byte, mode int64) error {
	if err := tw.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: name, Size: int64(len(content)), Mode: mode}); err != nil {
		return err
	}
	_, err := tw.Write(content)
	return err
}
