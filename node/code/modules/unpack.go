package modules

import (
	"context"
	"io"

	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/coflux-mesh/coflux/node/storage/disk"
)

// unpack extracts a bundle into a new directory. It stops if the disk fills up, because a small
// bundle may expand to large files.
func unpack(ctx context.Context, d *disk.Disk, content io.Reader, dir string) error {
	ctx, done := d.CancelWhenFull(ctx)
	defer done()
	err := bundle.Unpack(contextReader{ctx, content}, dir)
	if cause := context.Cause(ctx); err != nil && cause != nil {
		err = cause
	}
	return err
}

// contextReader is a reader that fails once its context is done.
type contextReader struct {
	ctx context.Context
	src io.Reader
}

func (r contextReader) Read(p []byte) (int, error) {
	if err := context.Cause(r.ctx); err != nil {
		return 0, err
	}
	return r.src.Read(p)
}
