package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/google/go-cmp/cmp"
)

func blobKey(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

// sampleBackup returns a backup of a state and two blobs, one of which is omitted.
func sampleBackup(t testing.TB, finish bool) []byte {
	t.Helper()
	var out bytes.Buffer
	w, err := NewWriter(&out, Info{ID: "01", Base: "00", BaseName: "old", ClusterID: "C", Index: 7, SavedAt: 1_795_417_523_000, Version: "v", Workspaces: 1, Runs: 2, PackedRuns: 3, Assets: 4})
	if err != nil {
		t.Fatal(err)
	}
	large := strings.Repeat("state", 50_000)
	steps := []func() error{
		func() error { return w.State(int64(len(large)), strings.NewReader(large)) },
		func() error { return w.Keys([]string{blobKey("a"), blobKey("b")}) },
		func() error { return w.Blob(blobKey("b"), 1, strings.NewReader("b")) },
	}
	if finish {
		steps = append(steps, w.Close)
	}
	for _, step := range steps {
		if err := step(); err != nil {
			t.Fatal(err)
		}
	}
	if !finish {
		w.zip.Close()
	}
	return out.Bytes()
}

func TestRoundTrip(t *testing.T) {
	t.Parallel()
	var state, keys, blobs []string
	readString := func(r io.Reader) string {
		data, err := io.ReadAll(r)
		if err != nil {
			t.Error(err)
		}
		return string(data)
	}
	var info Info
	got, err := Read(bytes.NewReader(sampleBackup(t, true)), Parts{
		Info:  func(i Info) error { info = i; return nil },
		State: func(size int64, r io.Reader) error { state = append(state, readString(r)); return nil },
		Keys:  func(k []string) error { keys = k; return nil },
		Blob:  func(key string, size int64, r io.Reader) error { blobs = append(blobs, key, readString(r)); return nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	want := Contents{Info: info, StateBytes: 250_000, Blobs: 2, Stored: 1, BlobBytes: 1}
	if diff := cmp.Diff(want, got); diff != "" || info.Index != 7 || info.BaseName != "old" || info.Format != format {
		t.Errorf("%s %+v", diff, info)
	}
	if len(state) != 1 || len(state[0]) != 250_000 || !cmp.Equal(keys, []string{blobKey("a"), blobKey("b")}) || !cmp.Equal(blobs, []string{blobKey("b"), "b"}) {
		t.Errorf("%d state parts, keys %v, blobs %v", len(state), keys, blobs)
	}
	if reread, err := Read(bytes.NewReader(sampleBackup(t, true)), Parts{}); err != nil || !cmp.Equal(reread, got) {
		t.Errorf("without parts: %+v %v", reread, err)
	}
	stop := errors.New("stop")
	if _, err := Read(bytes.NewReader(sampleBackup(t, true)), Parts{State: func(int64, io.Reader) error { return stop }}); !errors.Is(err, stop) || errors.Is(err, ErrCorrupt) {
		t.Errorf("an error from a callback: %v", err)
	}
}

// readContents reads a backup and returns everything that is passed to the callbacks for its parts.
func readContents(t *testing.T, data []byte) (all string, err error) {
	t.Helper()
	appendPart := func(name string, r io.Reader) error {
		part, err := io.ReadAll(r)
		all += name + string(part)
		return err
	}
	_, err = Read(bytes.NewReader(data), Parts{
		Info:  func(i Info) error { all += fmt.Sprint(i); return nil },
		State: func(_ int64, r io.Reader) error { return appendPart("state", r) },
		Keys:  func(k []string) error { all += fmt.Sprint(k); return nil },
		Blob:  func(key string, _ int64, r io.Reader) error { return appendPart(key, r) },
	})
	return all, err
}

// Any changed or missing byte is either detected or has no effect on the contents (as with a few
// bits of zstd's headers).
func TestCorruptionIsDetected(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	intact := sampleBackup(t, true)
	want, err := readContents(t, intact)
	if err != nil {
		t.Fatal(err)
	}
	for i := range intact {
		bad := bytes.Clone(intact)
		bad[i] ^= 1
		if got, err := readContents(t, bad); err == nil && got != want {
			t.Errorf("a change to byte %d of %d was not detected", i, len(intact))
		}
		if _, err := Read(bytes.NewReader(intact[:i]), Parts{}); !errors.Is(err, ErrCorrupt) && err == nil {
			t.Errorf("truncated to %d of %d bytes: %v", i, len(intact), err)
		}
	}
	if _, err := Read(bytes.NewReader(sampleBackup(t, false)), Parts{}); !errors.Is(err, ErrCorrupt) {
		t.Errorf("unfinished backup: %v", err)
	}
	var out bytes.Buffer
	w, _ := NewWriter(&out, Info{})
	err = errors.Join(w.State(1, strings.NewReader("s")), w.Keys(nil), w.Blob(blobKey("a"), 1, strings.NewReader("b")), w.Close())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Read(&out, Parts{}); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "has hash") {
		t.Errorf("mismatched content: %v", err)
	}
	for _, text := range []string{"", "not a backup", strings.Repeat("x", 10_000)} {
		if _, err := Read(strings.NewReader(text), Parts{}); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%.10q: %v", text, err)
		}
	}
}

func TestShortPartIsAnError(t *testing.T) {
	t.Parallel()
	w, err := NewWriter(io.Discard, Info{})
	if err != nil {
		t.Fatal(err)
	}
	if err := w.State(5, strings.NewReader("four")); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("%v", err)
	}
}

// An aborted backup writes nothing more and is not a valid backup.
func TestAbortedBackupWritesNothingMore(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	w, err := NewWriter(&out, Info{})
	if err != nil {
		t.Fatal(err)
	}
	random := make([]byte, 20<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random) // never fails
	if err := w.State(int64(len(random)), bytes.NewReader(random)); err != nil {
		t.Fatal(err)
	}
	w.Abort()
	size := out.Len()
	if _, err := Read(bytes.NewReader(out.Bytes()), Parts{}); !errors.Is(err, ErrCorrupt) {
		t.Errorf("%v", err)
	}
	w.Abort()
	if out.Len() != size {
		t.Error("the backup was written to after Abort")
	}
}

func FuzzRead(f *testing.F) {
	f.Add(sampleBackup(f, true))
	f.Fuzz(func(t *testing.T, data []byte) { _, _ = Read(bytes.NewReader(data), Parts{}) })
}
