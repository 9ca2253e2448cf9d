package values

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/coflux-mesh/coflux/node/storage/blob"
)

// dirBlobs keeps blobs in a directory.
type dirBlobs string

func (d dirBlobs) Put(_ context.Context, r io.Reader) (string, int64, error) {
	content, err := io.ReadAll(r)
	if err != nil {
		return "", 0, err
	}
	key := blob.KeyOf(content)
	return key, int64(len(content)), os.WriteFile(filepath.Join(string(d), key), content, 0o600)
}

func (d dirBlobs) PutFile(ctx context.Context, f *os.File, _ int) (string, int64, error) {
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return "", 0, err
	}
	return d.Put(ctx, f)
}

func (d dirBlobs) Path(_ context.Context, key string) (string, error) {
	path := filepath.Join(string(d), key)
	_, err := os.Stat(path)
	return path, err
}

func (d dirBlobs) Hold(ctx context.Context, keys []string) error {
	for _, key := range keys {
		if _, err := d.Path(ctx, key); err != nil {
			return fmt.Errorf("%w: %s", blob.ErrNotFound, key)
		}
	}
	return nil
}
