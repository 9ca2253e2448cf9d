package clitest

import (
	"bytes"
	"encoding/json"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// TerminalApp returns an app on a terminal of the given height.
func TerminalApp(n *FakeNode, height int) (a *cli.App, stdout, stderr *bytes.Buffer) {
	stdout, stderr = &bytes.Buffer{}, &bytes.Buffer{}
	a = &cli.App{
		Stdout: stdout, Stderr: stderr, StdoutTTY: true, StderrTTY: true,
		Size: func() (int, int) { return 80, height },
		Now:  func() time.Time { return time.UnixMilli(FakeCreated + 3000) },
		Env: func(name string) (string, bool) {
			if name == "COFLUX_HOST" {
				return n.Listener.Addr().String(), true
			}
			return "", false
		},
	}
	return a, stdout, stderr
}

// PlainText returns s without escape sequences.
func PlainText(s string) string {
	var b strings.Builder
	for len(s) > 0 {
		i := strings.IndexByte(s, 0x1b)
		if i < 0 {
			b.WriteString(s)
			break
		}
		b.WriteString(s[:i])
		end := strings.IndexAny(s[i:], "mJA")
		s = s[i+end+1:]
	}
	return b.String()
}

func DecodeRun(t *testing.T, text string) *client.Run {
	t.Helper()
	var doc client.Run
	if err := decodeJSON(text, &doc); err != nil {
		t.Fatal(err)
	}
	return &doc
}

// LockedBuffer is written by the command and read by the test.
type LockedBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *LockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *LockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// PlainApp returns an app with no terminal and no environment variables.
func PlainApp() (a *cli.App, stdout, stderr *LockedBuffer) {
	stdout, stderr = &LockedBuffer{}, &LockedBuffer{}
	return &cli.App{Stdout: stdout, Stderr: stderr, Env: func(string) (string, bool) { return "", false }, Now: time.Now,
		Size: func() (int, int) { return 80, 24 }}, stdout, stderr
}

func decodeJSON(text string, v any) error { return json.Unmarshal([]byte(text), v) }
