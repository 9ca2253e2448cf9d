package modules

import (
	"context"
	"io"

	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/coflux-mesh/coflux/node/storage/disk"
)

// unpack writes a bundle into a new directory while the disk has room, because a small bundle may unpack to large files.
func unpack(ctx context.Context, d *disk.Disk, content io.Reader, dir string) error {
	ctx, done := d.WhileRoom(ctx)
	defer done()
	err := bundle.Unpack(lastingReader{ctx, content}, dir)
	if why := context.Cause(ctx); err != nil && why != nil {
		err = why
	}
	return err
}

// lastingReader returns an error when its context ends.
type lastingReader struct {
	ctx  context.Context
	from io.Reader
}

func (r lastingReader) Read(p []byte) (int, error) {
	if err := context.Cause(r.ctx); err != nil {
		return 0, err
	}
	return r.from.Read(p)
}
