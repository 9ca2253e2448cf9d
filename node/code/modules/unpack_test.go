package modules

import (
	"archive/tar"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/storage/disk"
	"github.com/klauspost/compress/zstd"
)

// A bundle of endless zeros is unpacked only until the disk is full, and is then removed
// completely.
func TestBundleCannotFillDisk(t *testing.T) {
	t.Parallel()
	pr, pw := io.Pipe()
	go func() {
		encoder, err := zstd.NewWriter(pw)
		if err != nil {
			t.Error(err)
		}
		tw := tar.NewWriter(encoder)
		_ = tw.WriteHeader(&tar.Header{Name: "zeros", Typeflag: tar.TypeReg, Size: 1 << 40}) // until the reader closes the pipe
		for block := make([]byte, 1<<16); err == nil; {
			_, err = tw.Write(block)
		}
	}()
	dir := filepath.Join(t.TempDir(), "code")
	d := &disk.Disk{Reserve: 80, Free: func() (int64, error) { return 0, nil }}
	if err := unpack(t.Context(), d, pr, dir); !errors.Is(err, blob.ErrFull) {
		t.Errorf("unpack returned %v", err)
	}
	pr.Close()
	if leftovers, err := os.ReadDir(filepath.Dir(dir)); err != nil || len(leftovers) > 0 {
		t.Errorf("left behind: %v %v", leftovers, err)
	}
}
