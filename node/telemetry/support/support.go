// Package support keeps the tail of a node's own log for support bundles, and masks credentials in
// their contents.
package support

import (
	"bytes"
	"regexp"
	"sync"
)

// maxLog is the maximum number of bytes that a Log returns. Even if JSON escapes every byte, the
// result is smaller than the maximum size of a peer's response.
const maxLog = 160 << 10

// Log is an io.Writer that keeps the last lines written to it. The zero value is ready to use.
type Log struct {
	mu   sync.Mutex // guards text
	text []byte
}

func (l *Log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.text = append(l.text, p...); len(l.text) > 2*maxLog {
		l.text = bytes.Clone(tail(l.text))
	}
	return len(p), nil
}

// String returns the last lines, masked. A nil Log is empty.
func (l *Log) String() string {
	if l == nil {
		return ""
	}
	l.mu.Lock()
	text := string(tail(l.text))
	l.mu.Unlock()
	return Mask(text)
}

// tail returns the complete lines in the last maxLog bytes. It drops a partial line, because Mask
// would not recognize a truncated credential.
func tail(text []byte) []byte {
	if len(text) <= maxLog {
		return text
	}
	_, lines, _ := bytes.Cut(text[len(text)-maxLog:], []byte("\n"))
	return lines
}

// credentialName matches the names of settings and variables that hold credentials.
const credentialName = `(?:password|passwd|pwd|secret|token|credential|(?:api|access|private)[_-]?key)[\w-]*`

var masks = []struct {
	pattern     *regexp.Regexp
	replacement string
}{
	{regexp.MustCompile(`(cfl[a-z]_)[\w-]{16,}`), "$1***"},
	{regexp.MustCompile(`([a-z0-9]://)[^\s"]*@`), "$1***@"},
	// The paths of chat webhooks, and the queries of signed URLs, are credentials.
	{regexp.MustCompile(`(https?://[^\s/?"]+)[/?][^\s"]+`), "$1/***"},
	{regexp.MustCompile(`(/hooks/)[^\s"]+`), "$1***"},
	{regexp.MustCompile(`(?i)(bearer |authorization\W{1,5}\w+ )[\w.~+/=-]+`), "$1***"},
	// A log line may have escaped the quotes.
	{regexp.MustCompile(`(?i)(` + credentialName + `(?:\\?["']? ?[=:]|\\?["'],) ?)(?:\\".*?\\"|b?"[^"\n]*"|b?'[^'\n]*'|[^\s"'&,;]+)`), "$1***"},
	{regexp.MustCompile(`(?i)(--[\w-]*` + credentialName + ` )[^\s"'-][^\s"']*`), "$1***"},
}

// Mask replaces tokens, passwords and the paths of URLs with ***.
func Mask(text string) string {
	for _, m := range masks {
		text = m.pattern.ReplaceAllString(text, m.replacement)
	}
	return text
}
