package bundle

import (
	"archive/tar"
	"crypto/sha256"
	"errors"
	"io"
	"path"
	"strings"

	"github.com/klauspost/compress/zstd"
)

const (
	// MaxSourceBytes is the size of the largest file whose text ReadSource returns.
	MaxSourceBytes = 512 << 10
	// maxTotalSourceBytes limits the text that one call of ReadSource holds in memory.
	maxTotalSourceBytes = 16 << 20
	// maxScannedBytes and maxScannedFiles limit the work of ReadSource.
	maxScannedBytes, maxScannedFiles = 1 << 30, 100_000
)

// SourceFile is a file or a symbolic link in a bundle.
type SourceFile struct {
	Digest [sha256.Size]byte
	// Python reports whether it is a regular .py file. A link is not, as its target may be any file.
	Python bool
	// Text is nil unless it is LayoutFile or a requested Python file, and is within the size limits.
	Text []byte
}

// ReadSource returns the files of a bundle by path, with the text of the Python files that want
// accepts.
func ReadSource(r io.Reader, want func(path string) bool) (map[string]SourceFile, error) {
	decompressor, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(64<<20))
	if err != nil {
		return nil, err
	}
	defer decompressor.Close()
	files, tr := map[string]SourceFile{}, tar.NewReader(decompressor)
	var scanned, held int64
	for count := 0; ; count++ {
		header, err := tr.Next()
		if errors.Is(err, io.EOF) {
			return files, nil
		}
		if err != nil {
			return nil, err
		}
		if header.Size > maxScannedBytes-scanned || count == maxScannedFiles {
			return nil, invalidErrorf("the code has more than %d files or 1 GiB, which is too much to display", maxScannedFiles)
		}
		scanned += header.Size
		if header.Typeflag == tar.TypeDir {
			continue
		}
		name, hash := path.Clean(header.Name), sha256.New()
		file := SourceFile{Python: header.Typeflag == tar.TypeReg && strings.HasSuffix(name, ".py")}
		hash.Write([]byte(header.Linkname))
		if (file.Python && want(name) || name == LayoutFile) && header.Size <= min(MaxSourceBytes, maxTotalSourceBytes-held) {
			file.Text, held = make([]byte, header.Size), held+header.Size
			_, err = io.ReadFull(io.TeeReader(tr, hash), file.Text)
		} else {
			_, err = io.Copy(hash, tr)
		}
		if err != nil {
			return nil, err
		}
		hash.Sum(file.Digest[:0])
		files[name] = file
	}
}
