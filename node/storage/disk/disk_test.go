package disk

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/storage/blob"
)

func TestUnsafeDisks(t *testing.T) {
	t.Parallel()
	for fsType, unsafe := range map[string]bool{"": false, "FUSE": false, "NFS": true, "SMB": true} {
		if reason := UnsafeReason("/data", fsType); (reason != "") != unsafe || unsafe && !strings.HasPrefix(reason, "the data directory /data is on "+fsType) {
			t.Errorf("%q: %q", fsType, reason)
		}
	}
}

func TestReserveIsKeptFree(t *testing.T) {
	t.Parallel()
	free, freeErr := int64(100), error(nil)
	d := &Disk{node: "n1", dir: "/data", Reserve: 80, Free: func() (int64, error) { return free, freeErr }}
	for _, c := range []struct {
		free        int64
		others, own bool // whether writes for other nodes and for this node are allowed
	}{{100, true, true}, {80, true, true}, {79, false, true}, {40, false, true}, {39, false, false}, {0, false, false}} {
		free, d.measuredAt = c.free, time.Time{}
		if others, own := d.CheckSpace(false), d.CheckSpace(true); (others == nil) != c.others || (own == nil) != c.own {
			t.Errorf("%d bytes free: %v, %v", c.free, others, own)
		}
	}
	if err := d.CheckSpace(
		false,
	); !errors.Is(err, blob.ErrFull) ||
		!strings.Contains(err.Error(), "node n1 has 0 bytes free in /data and reserves 80 bytes (--disk-reserve)") {
		t.Errorf("%v", err)
	}
	free = 100
	if d.CheckSpace(false) == nil {
		t.Error("free space is measured on every write")
	}
	d.measuredAt, freeErr = time.Time{}, errors.New("no such disk")
	if err := d.CheckSpace(false); err != nil {
		t.Errorf("a disk that cannot be measured: %v", err)
	}
	free, d.measuredAt, freeErr = 0, time.Time{}, nil
	ctx, cancel := d.CancelWhenFull(t.Context())
	defer cancel()
	if <-ctx.Done(); !errors.Is(context.Cause(ctx), blob.ErrFull) {
		t.Errorf("the write that fills the disk was cancelled with %v", context.Cause(ctx))
	}
}
