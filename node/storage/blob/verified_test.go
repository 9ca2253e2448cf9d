package blob

import (
	"bytes"
	"errors"
	"os"
	"testing"
	"time"
)

func TestPathVerifiesALargeBlobAgainOnlyIfItsFileHasChanged(t *testing.T) {
	t.Parallel()
	l, err := Open(t.TempDir(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	key, _, err := l.Put(t.Context(), bytes.NewReader(make([]byte, largeSize)))
	if err != nil {
		t.Fatal(err)
	}
	path, err := l.Path(t.Context(), key)
	if err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	corrupt := bytes.Repeat([]byte{1}, largeSize)
	for _, age := range []time.Duration{0, time.Second} {
		err := errors.Join(os.Chmod(path, 0o600), os.WriteFile(path, corrupt, 0), os.Chtimes(path, time.Time{}, info.ModTime().Add(age)))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := l.Path(t.Context(), key); (err == nil) != (age == 0) {
			t.Errorf("Path with the modification time moved by %v: %v", age, err)
		}
	}
}
