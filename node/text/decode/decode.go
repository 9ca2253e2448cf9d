// Package decode reads user-provided text from files, environment variables and standard input.
package decode

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"unicode/utf8"
)

// errUTF16 reports UTF-16 input, which the Windows shell writes with >.
var errUTF16 = errors.New("the input is encoded as UTF-16: save it as UTF-8, or convert it with 'iconv -f UTF-16 -t UTF-8'")

// RequireUTF8 returns an error for text in another encoding, which JSON would silently corrupt.
func RequireUTF8(text string) error {
	if utf8.ValidString(text) {
		return nil
	}
	return errors.New("the text is not UTF-8, but probably Windows-1252: save it as UTF-8, or convert it with 'iconv -f WINDOWS-1252 -t UTF-8'")
}

// Clean strips what editors add to user-written text: a byte order mark, and the carriage returns
// of Windows line endings.
func Clean(raw []byte) (string, error) {
	if bytes.HasPrefix(raw, []byte("\xff\xfe")) || bytes.HasPrefix(raw, []byte("\xfe\xff")) || len(raw) > 1 && (raw[0] == 0) != (raw[1] == 0) {
		return "", errUTF16
	}
	return Value(string(raw)), nil
}

// Value is like Clean, for input that cannot be UTF-16, such as an environment variable.
func Value(text string) string {
	text = strings.ReplaceAll(strings.TrimPrefix(text, "\ufeff"), "\r\n", "\n")
	return strings.TrimSuffix(text, "\r") // "$(cat FILE)" strips only the \n of the last line ending
}

// File returns the cleaned text of a file.
func File(name string) (string, error) {
	raw, err := os.ReadFile(name)
	if err != nil {
		return "", err
	}
	text, err := Clean(raw)
	if err != nil {
		return "", &os.PathError{Op: "read", Path: name, Err: err}
	}
	return text, nil
}
