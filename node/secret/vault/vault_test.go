package vault

import (
	"bytes"
	"errors"
	"testing"
)

func TestVault(t *testing.T) {
	t.Parallel()
	first, err := New(bytes.Repeat([]byte{1}, 32))
	if err != nil {
		t.Fatal(err)
	}
	second, err := New(bytes.Repeat([]byte{2}, 32))
	if err != nil {
		t.Fatal(err)
	}
	const value = "correct horse"
	sealed, resealed := first.Seal("W1", "DB_URL", value), first.Seal("W1", "DB_URL", value)
	if bytes.Contains(sealed, []byte(value)) || bytes.Equal(sealed, resealed) {
		t.Errorf("%q, then %q", sealed, resealed)
	}
	if got, err := first.Open("W1", "DB_URL", sealed); got != value || err != nil {
		t.Errorf("%q, %v", got, err)
	}
	if got, err := second.Open("W1", "DB_URL", sealed); got != "" || !errors.Is(err, ErrUnknownKey) {
		t.Errorf("a different key: got %q, %v", got, err)
	}
	if d := first.Digest(value); d != first.Digest(value) || d == second.Digest(value) || len(d) != 64 {
		t.Errorf("unexpected digest %s", d)
	}
	corrupted := append(bytes.Clone(sealed[:len(sealed)-1]), sealed[len(sealed)-1]^1)
	for name, open := range map[string]func() (string, error){
		"another workspace": func() (string, error) { return first.Open("W2", "DB_URL", sealed) },
		"another name":      func() (string, error) { return first.Open("W1", "DB", sealed) },
		"a changed byte":    func() (string, error) { return first.Open("W1", "DB_URL", corrupted) },
		"truncated":         func() (string, error) { return first.Open("W1", "DB_URL", sealed[:10]) },
	} {
		if got, err := open(); got != "" || err == nil || errors.Is(err, ErrUnknownKey) {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
}
