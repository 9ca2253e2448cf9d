package joined

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/storage/blob"
)

type localBlobs struct{ *blob.Local }

func (b localBlobs) Hold(ctx context.Context, keys []string) error {
	if missing, err := b.Local.Hold(ctx, keys); err != nil || len(missing) > 0 {
		return errors.Join(blob.ErrNotFound, err)
	}
	return nil
}

func TestHashWorksAsLongAsItsParts(t *testing.T) {
	ctx := t.Context()
	local, err := blob.Open(t.TempDir(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer local.Close()
	part, _, partErr := local.Put(ctx, strings.NewReader("an array"))
	pickle, _, pickleErr := local.Put(ctx, strings.NewReader("a pickle"))
	peer := New(localBlobs{local}, t.TempDir(), nil)
	dir := t.TempDir()
	hash, err := New(localBlobs{local}, dir, func(_ context.Context, a Alias) { _ = peer.Add(a) }).Hash(ctx, part+".b-"+pickle+".p.0")
	if err := errors.Join(partErr, pickleErr, err); err != nil {
		t.Fatal(err)
	}
	restarted := New(localBlobs{local}, dir, nil)
	for _, s := range []*Store{restarted, peer} {
		s.sweep(ctx)
		if content, err := blob.ReadAll(ctx, s, hash, 1<<20); err != nil || blob.KeyOf(content) != hash {
			t.Errorf("%q, %v", content, err)
		}
	}
	if stored, _ := local.Has(ctx, hash); stored {
		t.Error("a copy was stored")
	}

	if err := restarted.Hold(ctx, []string{hash}); err != nil { // as for an argument
		t.Fatal(err)
	}
	local.Age(blob.Lease)
	for _, key := range []string{hash, part} {
		if removed, err := local.Remove(ctx, key); !removed {
			t.Fatalf("%s was not stored: %v", key, err)
		}
	}
	if _, _, err := restarted.Open(ctx, hash); !errors.Is(err, blob.ErrNotFound) {
		t.Errorf("after the deletion: %v", err)
	}
	restarted.sweep(ctx)
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Error(left)
	}
}
