// Package decode reads user-provided text from files, environment variables and standard input.
package decode

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
	"golang.org/x/text/transform"
)

// Text turns the bytes of a user's file into text. A byte order mark decides the encoding, and is
// removed. Without one, the bytes must be UTF-8. The error names the line but does not quote it,
// because it may hold a secret. The Python package has the same rule in _text.py.
func Text(raw []byte) (string, error) {
	decoder := unicode.BOMOverride(transform.Nop)
	if bytes.HasPrefix(raw, []byte("\xff\xfe\x00\x00")) || bytes.HasPrefix(raw, []byte("\x00\x00\xfe\xff")) {
		decoder = utf32.UTF32(utf32.BigEndian, utf32.ExpectBOM).NewDecoder()
	}
	text, _, err := transform.String(decoder, string(raw))
	if err != nil {
		return "", err
	}
	// The decoders replace invalid input with U+FFFD, which UTF-8 may also contain as a character.
	isUTF8 := len(raw) == 0 || (raw[0] != 0 && raw[0] < 0xfe)
	for i, r := range text {
		isInvalid := r == utf8.RuneError && (!isUTF8 || !strings.HasPrefix(text[i:], "\ufffd"))
		if isInvalid || r == 0 { // UTF-16 without a mark is often valid UTF-8, but has zero bytes
			return "", fmt.Errorf(`line %d is not UTF-8 text: save the file as UTF-8 (in Excel, as "CSV UTF-8")`,
				lastLine(text[:i]))
		}
	}
	return text, nil
}

// lastLine returns the number of the line in which text ends.
func lastLine(text string) int {
	return 1 + strings.Count(text, "\n") + strings.Count(text, "\r") - strings.Count(text, "\r\n")
}

// TextOrRaw is like Text, but returns the bytes unchanged instead of an error. It is for files in
// which only ASCII matters to the caller, and whose format allows other encodings: Python source
// and PEM.
func TextOrRaw(raw []byte) string {
	if text, err := Text(raw); err == nil {
		return text
	}
	return string(raw)
}

// RequireUTF8 returns an error for an argument in another encoding, which JSON would silently
// corrupt.
func RequireUTF8(text string) error {
	if utf8.ValidString(text) {
		return nil
	}
	return errors.New("the text is not UTF-8: set the terminal to UTF-8, or save the script that has it as UTF-8")
}

// Clean is like Text, but also removes the carriage returns of Windows line endings.
func Clean(raw []byte) (string, error) {
	text, err := Text(raw)
	return Value(text), err
}

// Value is like Clean, for input that is already a string, such as an environment variable.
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
