package bundle

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/klauspost/compress/zstd"
)

// InvalidError describes a defect in the bundle itself, which the user who packed it can fix.
type InvalidError struct{ Reason string }

func (e *InvalidError) Error() string { return e.Reason }

func invalidErrorf(format string, args ...any) error {
	return &InvalidError{fmt.Sprintf(format, args...)}
}

// Unpack extracts a bundle into dir, which must not exist yet. The directory appears atomically, so
// an existing one is complete unless the machine has lost power since. Nothing is written outside
// dir, whatever paths the bundle contains.
func Unpack(r io.Reader, dir string) error { return UnpackWithModes(r, dir, Modes{}) }

// UnpackWithModes is like Unpack, and also adds the files to modes.
func UnpackWithModes(r io.Reader, dir string, modes Modes) error {
	tmp, err := os.MkdirTemp(filepath.Dir(dir), "."+filepath.Base(dir)+".*")
	if err != nil {
		return fmt.Errorf("unpack a bundle: %w", err)
	}
	defer os.RemoveAll(tmp) // already renamed unless there was an error
	err = unpack(r, tmp, modes)
	if err == nil {
		err = os.Rename(tmp, dir)
	}
	if err != nil {
		return fmt.Errorf("unpack a bundle into %s: %w", dir, err)
	}
	return nil
}

// errTrackingReader records the error of the underlying reader, so that a read error is not
// mistaken for a defect in the bundle.
type errTrackingReader struct {
	io.Reader
	err error
}

func (r *errTrackingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		r.err = err
	}
	return n, err
}

func unpack(r io.Reader, dir string, modes Modes) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	src := &errTrackingReader{Reader: r}
	if err := extractAll(root, src, modes); src.err != nil {
		return src.err
	} else if err != nil {
		return classifyError(err)
	}
	return fs.WalkDir(root.FS(), ".", func(name string, d fs.DirEntry, err error) error { // Python may run as another user
		if err == nil && d.IsDir() {
			err = root.Chmod(name, 0o755)
		}
		return err
	})
}

// classifyError converts an error to an InvalidError unless it is a system error unrelated to the
// bundle.
func classifyError(err error) error {
	var invalidErr *InvalidError
	if errors.As(err, &invalidErr) {
		return err
	}
	name, cause := "", err
	var pathErr *fs.PathError
	var linkErr *os.LinkError
	switch {
	case errors.As(err, &pathErr):
		name, cause = pathErr.Path, pathErr.Err
	case errors.As(err, &linkErr):
		name, cause = linkErr.New, linkErr.Err
	default:
		return invalidErrorf("the bundle is corrupt or is not a zstd-compressed tar: %v", err)
	}
	var errno syscall.Errno
	pathErrnos := []syscall.Errno{syscall.EEXIST, syscall.ENOTDIR, syscall.EISDIR, syscall.ENAMETOOLONG, syscall.ELOOP, syscall.EINVAL}
	if errors.As(cause, &errno) && !slices.Contains(pathErrnos, errno) {
		return err
	}
	return invalidErrorf("%q in the bundle cannot be written: %v", name, cause)
}

// extractAll extracts a zstd-compressed tar.
func extractAll(root *os.Root, r io.Reader, modes Modes) error {
	decompressor, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(64<<20))
	if err != nil {
		return err
	}
	defer decompressor.Close()
	tr := tar.NewReader(decompressor)
	var links []string
	for {
		header, err := tr.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		name := path.Clean(header.Name) // tar itself writes ./shop.py and folder/
		if !fs.ValidPath(name) {
			return invalidErrorf("the bundle contains the path %q, which points outside it", header.Name)
		}
		if err := extract(root, header, name, tr); err != nil {
			return err
		}
		switch header.Typeflag {
		case tar.TypeSymlink:
			links = append(links, name)
		case tar.TypeReg:
			modes[name] = header.Mode&0o100 != 0
		}
	}
	for _, name := range links { // all their targets exist now
		if _, err := root.Stat(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return invalidErrorf("the link %q in the bundle points outside it or forms a loop", name)
		}
	}
	return nil
}

func extract(root *os.Root, header *tar.Header, name string, content io.Reader) error {
	if header.Typeflag == tar.TypeDir {
		return root.MkdirAll(name, 0o755)
	}
	if err := root.MkdirAll(path.Dir(name), 0o755); err != nil {
		return err
	}
	switch header.Typeflag {
	case tar.TypeSymlink:
		return root.Symlink(header.Linkname, name)
	case tar.TypeReg:
		mode := fs.FileMode(0o644)
		if header.Mode&0o100 != 0 {
			mode = 0o755
		}
		file, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
		if err != nil {
			return err
		}
		_, err = io.Copy(file, content)
		return errors.Join(err, file.Chmod(mode), file.Close()) // regardless of the umask
	}
	return invalidErrorf("%q in the bundle is not a file, directory or symbolic link", header.Name)
}
