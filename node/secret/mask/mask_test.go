package mask

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
)

func TestEncodedSecretsAreMasked(t *testing.T) {
	t.Parallel()
	const secret = `pa'ss "wörd\/ <1>` + "\n" + `second-line 😀`
	m := New(secret, "postgres://joe:hunter2hunter2@db/x?y=1")
	for name, text := range map[string]string{
		"plain":                  `pa'ss "wörd\/ <1>`,
		"second line only":       `second-line 😀`,
		"json.dumps":             `pa'ss \"w\u00f6rd\\/ <1>\nsecond-line \ud83d\ude00`,
		"json, not ASCII":        `pa'ss \"wörd\\/ <1>\nsecond-line 😀`,
		"JSON in JSON":           `pa'ss \\\"w\\u00f6rd\\\\/ <1>\\nsecond-line \\ud83d\\ude00`,
		"repr":                   `pa\'ss "wörd\\/ <1>\nsecond-line 😀`,
		"quote(safe='')":         `pa%27ss%20%22w%C3%B6rd%5C%2F%20%3C1%3E%0Asecond-line%20%F0%9F%98%80`,
		"quote":                  `pa%27ss%20%22w%C3%B6rd%5C/%20%3C1%3E%0Asecond-line%20%F0%9F%98%80`,
		"quote_plus":             `pa%27ss+%22w%C3%B6rd%5C%2F+%3C1%3E%0Asecond-line+%F0%9F%98%80`,
		"html.escape":            `pa&#x27;ss &quot;wörd\/ &lt;1&gt;`,
		"URL with password":      "postgres://joe:hunter2hunter2@db/x?y=1",
		"password only":          "hunter2hunter2",
		"hex-encoded URL":        "706f7374677265733a2f2f6a6f653a68756e7465723268756e746572324064622f783f793d31",
		"repr with other quotes": `pa'ss "wörd\\/ <1>\nsecond-line 😀`,
	} {
		got := m.Text("before " + text + " after")
		if !strings.HasPrefix(got, "before ***") || !strings.HasSuffix(got, " after") || strings.Contains(got, "second") || strings.Contains(got, "hunter") {
			t.Errorf("%s: %s", name, got)
		}
	}
	for _, other := range []string{"", "pa'ss", "postgres://joe@db", "hunter2", "second"} {
		if m.ContainsSecret(other) {
			t.Errorf("%q is masked", other)
		}
	}
}

// TestBase64 checks that a secret is found at any offset in the encoded data.
func TestBase64(t *testing.T) {
	t.Parallel()
	for _, secret := range []string{"12345678", "123456789", "1234567890"} {
		m := New(secret)
		for before := range 4 {
			for after := range 4 {
				text := strings.Repeat("a", before) + secret + strings.Repeat("z", after)
				for _, e := range []*base64.Encoding{base64.StdEncoding, base64.RawURLEncoding} {
					if got := m.Text(e.EncodeToString([]byte(text))); !strings.Contains(got, Placeholder) {
						t.Errorf("%s: %s", text, got)
					}
				}
			}
		}
	}
}

func TestMaskedJSONIsValid(t *testing.T) {
	t.Parallel()
	m := New("12345678")
	for text, want := range map[string]string{`["a12345678"]`: `["a***"]`, `[12345678]`: `"***"`, `[1]`: `[1]`, ``: ``} {
		if got := string(m.JSON([]byte(text))); got != want {
			t.Errorf("%s became %s, want %s", text, got, want)
		}
	}
}

// Wherever a long line is split, neither piece contains a meaningful part of the secret.
func TestSplitLines(t *testing.T) {
	t.Parallel()
	const secret = "correct-horse-battery"
	m := New(secret)
	for n := range len(secret) + 1 {
		var l Lines
		first := l.Text(m, 1, strings.Repeat("x", splitLineLen-n)+secret[:n])
		other := l.Text(m, 2, "another stream")
		second := l.Text(m, 1, secret[n:]+" and more")
		got := strings.TrimLeft(first, "x") + "|" + second
		if leaked := strings.NewReplacer(Placeholder, "", " and more", "", "|", "").Replace(got); len(leaked) >= minFragmentLen || other != "another stream" {
			t.Errorf("split at %d: %s", n, got)
		}
	}
	var l Lines
	if got := l.Text(m, 1, "correct") + l.Text(m, 1, "-horse-battery"); got != "correct-horse-battery" {
		t.Errorf("lines that were not split became %s", got)
	}
}

func TestNoSecretsToMask(t *testing.T) {
	t.Parallel()
	var l Lines
	m := New()
	if m != nil || New("short") != nil || m.Text("text") != "text" || l.Text(m, 1, "text") != "text" || string(m.JSON([]byte("1"))) != "1" {
		t.Error("something was masked")
	}
	m = m.With("12345678").With("87654321", "12345678")
	if fmt.Sprint(m.Secrets()) != "[87654321 12345678]" || m.Text("12345678 87654321") != "*** ***" {
		t.Error(m.Secrets())
	}
}

func TestScanFindsSecretAcrossChunks(t *testing.T) {
	m := New("correct-horse")
	for offset := 2*scanChunk - 20; offset < 2*scanChunk+len(m.forms[0])+2; offset++ {
		for text, want := range map[string]bool{"correct-horse": true, "correct-house": false} {
			if got, err := m.Scan(strings.NewReader(strings.Repeat(" ", offset) + text)); got != want || err != nil {
				t.Fatalf("%s at offset %d: got %v, %v", text, offset, got, err)
			}
		}
	}
}
