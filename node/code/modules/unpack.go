package modules

import (
	"context"
	"io"

	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/coflux-mesh/coflux/node/storage/disk"
)

// unpack extracts a bundle into a new directory for as long as the disk has room, because a small
// bundle may expand to large files.
func unpack(ctx context.Context, d *disk.Disk, content io.Reader, dir string) error {
	ctx, done := d.CancelWhenFull(ctx)
	defer done()
	err := bundle.Unpack(contextReader{ctx, content}, dir)
	if why := context.Cause(ctx); err != nil && why != nil {
		err = why
	}
	return err
}

// contextReader is a reader that fails once its context is done.
type contextReader struct {
	ctx  context.Context
	from io.Reader
}

func (r contextReader) Read(p []byte) (int, error) {
	if err := context.Cause(r.ctx); err != nil {
		return 0, err
	}
	return r.from.Read(p)
}
