package logstore

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand"
	"os"
	"path/filepath"
	"testing"

	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
	"github.com/hashicorp/raft"
)

var keyTerm = []byte("CurrentTerm")

// writeLog creates a log with a term and k entries.
func writeLog(t testing.TB, k int) (file string) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "log.db")
	if err := Create(file); err != nil {
		t.Fatal(err)
	}
	s, err := Open(file, nil)
	if err != nil {
		t.Fatal(err)
	}
	err = s.SetUint64(keyTerm, 1)
	for i := range k {
		err = errors.Join(err, s.StoreLog(&raft.Log{Index: uint64(i + 1), Term: 1, Data: fmt.Appendf(nil, "entry-%04d", i)}))
	}
	if err := errors.Join(err, s.Close()); err != nil {
		t.Fatal(err)
	}
	return file
}

// detectDamage reads a log created by writeLog. It returns any damage found, and fails the test on
// any other error.
func detectDamage(t *testing.T, file string, k int) *DamageError {
	t.Helper()
	err := readAll(t, file, k)
	var damage *DamageError
	if err != nil && !errors.As(err, &damage) {
		t.Fatalf("got %v, want a DamageError", err)
	}
	return damage
}

func readAll(t *testing.T, file string, k int) error {
	t.Helper()
	s, err := Open(file, nil)
	if err != nil {
		return err
	}
	defer s.Close()
	if term, err := s.GetUint64(keyTerm); err != nil {
		return err
	} else if term != 1 {
		t.Fatalf("term = %d, want 1", term)
	}
	for i := range k {
		var l raft.Log
		if err := s.GetLog(uint64(i+1), &l); err != nil {
			return err
		}
		if want := fmt.Sprintf("entry-%04d", i); string(l.Data) != want {
			t.Fatalf("entry %d has unexpected data %q", i, l.Data)
		}
	}
	return nil
}

// mustDetect applies change to the bytes of a log, and fails the test unless the resulting damage
// is detected.
func mustDetect(t *testing.T, k int, change func(raw []byte)) {
	t.Helper()
	file := writeLog(t, k)
	raw, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	change(raw)
	if err := os.WriteFile(file, raw, 0o600); err != nil {
		t.Fatal(err)
	}
	if detectDamage(t, file, k) == nil {
		t.Error("the damage was not detected")
	}
}

func TestFlippedStableValueIsDetected(t *testing.T) {
	t.Parallel()
	file := writeLog(t, 5)
	s, err := Open(file, nil)
	if err != nil {
		t.Fatal(err)
	}
	term, err := s.backend.Get(keyTerm)
	if err != nil {
		t.Fatal(err)
	}
	term[7] ^= 1
	if err := errors.Join(s.backend.Set(keyTerm, term), s.Close()); err != nil {
		t.Fatal(err)
	}
	if detectDamage(t, file, 5) == nil {
		t.Error("the damage was not detected")
	}
}

func TestTruncatedLogIsDetected(t *testing.T) {
	t.Parallel()
	for _, divisor := range []int64{4, 2} {
		file := writeLog(t, 200)
		info, err := os.Stat(file)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.Truncate(file, info.Size()/divisor); err != nil {
			t.Fatal(err)
		}
		if detectDamage(t, file, 200) == nil {
			t.Logf("a file truncated to 1/%d still contains all entries", divisor)
		}
	}
}

// Damage anywhere in the file is either reported or has no effect on what is read. Nothing panics.
func TestRandomDamageIsDetectedOrHarmless(t *testing.T) {
	faulttest.NoRetry(t)
	t.Parallel()
	good, err := os.ReadFile(writeLog(t, 100))
	if err != nil {
		t.Fatal(err)
	}
	rng := rand.New(rand.NewSource(1))
	dir := t.TempDir()
	detected := 0
	for i := range 300 {
		raw := bytes.Clone(good)
		offset := rng.Intn(len(raw))
		switch i % 3 {
		case 0:
			raw[offset] ^= 1 << rng.Intn(8)
		case 1:
			clear(raw[offset : offset+min(512, len(raw)-offset)])
		case 2:
			raw = raw[:offset]
		}
		file := filepath.Join(dir, fmt.Sprint(i))
		if err := os.WriteFile(file, raw, 0o600); err != nil {
			t.Fatal(err)
		}
		if detectDamage(t, file, 100) != nil {
			detected++
		}
	}
	if detected < 20 {
		t.Fatalf("only %d of 300 corruptions were detected", detected)
	}
	t.Logf("%d of 300 corruptions hit stored data and were detected", detected)
}

// bbolt silently rolls back one commit if its newer meta page is damaged.
func TestFlippedMetaIsDetected(t *testing.T) {
	t.Parallel()
	for meta := range 2 {
		mustDetect(t, 10, func(raw []byte) { raw[meta*os.Getpagesize()+boltHeader+20] ^= 1 })
	}
}

// A page that has lost its last entry is indistinguishable from the page before that entry was
// added.
func TestDroppedEntryIsDetected(t *testing.T) {
	t.Parallel()
	mustDetect(t, 100, func(raw []byte) {
		dropped := 0
		for offset := 2 * os.Getpagesize(); offset < len(raw); offset += os.Getpagesize() {
			p := raw[offset : offset+os.Getpagesize()]
			if n := littleEndian.Uint16(p[10:]); littleEndian.Uint16(p[8:]) == boltLeaf && n > 1 && bytes.Contains(p, []byte("entry-0099")) {
				littleEndian.PutUint16(p[10:], n-1)
				dropped++
			}
		}
		if dropped == 0 {
			t.Fatal("the page was not found")
		}
	})
}

// checkBolt either rejects a file or traverses its pages. It never panics.
func FuzzCheckBolt(f *testing.F) {
	file := filepath.Join(f.TempDir(), "log.db")
	if err := Create(file); err != nil {
		f.Fatal(err)
	}
	bolt, err := openBolt(file)
	if err == nil {
		err = errors.Join(bolt.StoreLog(&raft.Log{Index: 1, Data: make([]byte, 5000)}), bolt.Set([]byte("k"), []byte("v")), bolt.Close())
	}
	if err == nil {
		err = checkBolt(file)
	}
	raw, readErr := os.ReadFile(file)
	if err := errors.Join(err, readErr); err != nil {
		f.Fatal(err)
	}
	f.Add(raw)
	f.Add(make([]byte, 8192))
	f.Fuzz(func(_ *testing.T, raw []byte) {
		c := &boltCheck{raw: raw, seen: map[uint64]bool{}}
		if root, err := c.checkMetaPages(); err == nil {
			c.checkPage(root, nil, nil)
		}
	})
}
