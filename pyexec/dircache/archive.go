package dircache

import (
	"archive/zip"
	"bufio"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

const bufferSize = 1 << 20

// walk visits everything below dir, parents first. It does not follow links.
func walk(dir string, visit func(path string, info fs.FileInfo) error) error {
	return filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil || path == dir {
			return err
		}
		return visit(path, info)
	})
}

func treeSize(dir string) (size int64, err error) {
	err = walk(dir, func(_ string, info fs.FileInfo) error {
		size += info.Size()
		return nil
	})
	return size, err
}

// archive writes dir as the entry with a given file name.
func archive(ctx context.Context, out io.Writer, name, dir string) error {
	buffered, buf := bufio.NewWriterSize(out, bufferSize), make([]byte, bufferSize)
	w, index := zip.NewWriter(buffered), newIndexHash(name)
	err := walk(dir, func(path string, info fs.FileInfo) error {
		relative, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		header := &zip.FileHeader{Name: filepath.ToSlash(relative), Method: zip.Store, Modified: info.ModTime().UTC()}
		if header.SetMode(info.Mode()); info.IsDir() {
			header.Name += "/"
		}
		index.add(header)
		content, err := w.CreateHeader(header)
		if err != nil || info.IsDir() {
			return err
		}
		return archiveFile(ctx, content, path, info.Mode(), buf)
	})
	if err != nil {
		return err
	}
	return errors.Join(w.SetComment(index.String()), w.Close(), buffered.Flush())
}

func archiveFile(ctx context.Context, out io.Writer, path string, mode fs.FileMode, buf []byte) error {
	if mode.Type() == fs.ModeSymlink {
		target, err := os.Readlink(path)
		if err == nil {
			_, err = io.WriteString(out, target)
		}
		return err
	}
	if !mode.IsRegular() {
		return fmt.Errorf("%s is not a file, directory or symbolic link", path)
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return copyContent(ctx, out, file, buf)
}

// extract writes the content of an entry into dir. Links come last, so nothing is written through one.
func extract(ctx context.Context, entry io.ReaderAt, info fs.FileInfo, dir string) error {
	r, err := zip.NewReader(entry, info.Size())
	if err != nil {
		return err
	}
	index := newIndexHash(info.Name())
	for _, f := range r.File {
		if index.add(&f.FileHeader); !filepath.IsLocal(f.Name) {
			return zip.ErrInsecurePath
		}
	}
	if r.Comment != index.String() {
		return zip.ErrChecksum
	}
	buf := make([]byte, bufferSize)
	for _, links := range []bool{false, true} {
		for _, f := range r.File {
			if isLink := f.Mode().Type() == fs.ModeSymlink; isLink != links {
				continue
			}
			if err := extractFile(ctx, f, filepath.Join(dir, f.Name), buf); err != nil {
				return err
			}
		}
	}
	return nil
}

// extractFile restores the mode regardless of the umask, and the modification time, on which bytecode
// depends.
func extractFile(ctx context.Context, f *zip.File, path string, buf []byte) error {
	if f.Mode().IsDir() {
		return errors.Join(os.Mkdir(path, 0o700), os.Chmod(path, f.Mode().Perm()))
	}
	content, err := f.Open()
	if err != nil {
		return err
	}
	defer content.Close()
	if f.Mode().Type() == fs.ModeSymlink {
		target, err := io.ReadAll(content)
		if err != nil {
			return err
		}
		return os.Symlink(string(target), path)
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(copyContent(ctx, file, content, buf), file.Chmod(f.Mode().Perm()), file.Close(), os.Chtimes(path, time.Time{}, f.Modified))
}

// copyContent is like io.CopyBuffer, but stops when ctx is done.
func copyContent(ctx context.Context, out io.Writer, in io.Reader, buf []byte) error {
	for ctx.Err() == nil {
		n, readErr := in.Read(buf)
		if n > 0 {
			if _, err := out.Write(buf[:n]); err != nil {
				return err
			}
		}
		if errors.Is(readErr, io.EOF) {
			return nil
		} else if readErr != nil {
			return readErr
		}
	}
	return ctx.Err()
}

// indexHash covers what the checksums of a zip file do not: its own name, and its list of files.
type indexHash struct{ hash.Hash }

func newIndexHash(name string) indexHash {
	h := indexHash{sha256.New()}
	fmt.Fprintln(h, name)
	return h
}

func (h indexHash) add(f *zip.FileHeader) { fmt.Fprintf(h, "%s\x00%d\n", f.Name, f.Mode()) }

func (h indexHash) String() string { return fmt.Sprintf("%x", h.Sum(nil)) }
