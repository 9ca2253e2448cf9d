package blob

import (
	"context"
	"errors"
	"io"
)

// Peek is like Open, but does not lease the blob.
func (l *Local) Peek(ctx context.Context, key string) (io.ReadCloser, error) {
	r, _, err := l.Open(ctx, key)
	return r, err
}

// Peek reads a blob without leasing it or keeping a copy, and does not retry. Content from elsewhere
// is verified only at its end. The error wraps ErrNotFound if no live node and no bucket has it,
// except for a corrupt copy on this node.
func (m *Mesh) Peek(ctx context.Context, key string) (io.ReadCloser, error) {
	r, err := m.Local.Peek(ctx, key)
	if !errors.Is(err, ErrNotFound) && !errors.Is(err, ErrHashMismatch) {
		return r, err
	}
	if r, err = m.OpenRemote(ctx, key); err != nil && m.External != nil {
		external, externalErr := m.External.Get(ctx, key)
		if !errors.Is(externalErr, ErrNotFound) {
			r, err = external, externalErr
		}
	}
	if err != nil {
		return nil, err
	}
	return struct {
		io.Reader
		io.Closer
	}{NewVerifyingReader(key, r), r}, nil
}
