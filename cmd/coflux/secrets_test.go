package main

import (
	"strings"
	"testing"
)

// Characters that editors add to a value are stripped. Characters that users may not see are stored
// and reported.
func TestSecretAsItIsSaved(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ given, want, named string }{
		{"secret", "secret", ""},
		{"\xef\xbb\xbfse cret\r\n", "se cret", ""},
		{"-----BEGIN\r\nx\r\n", "-----BEGIN\nx", ""},
		{"secret\n\n", "secret\n", "ends with 1 more line end"},
		{" secret  \n", " secret  ", "begins with 1 space and ends with 2 spaces"},
		{"secret\t\n", "secret\t", "ends with spaces, tabs or line ends"},
		{"  ", "  ", "begins with 2 spaces"},
		{"\xff\xfes\x00", "", "UTF-16"},
		{"gr\xfc\xdfe", "", "UTF-8"},
	} {
		a, _, stderr := terminalApp(nil, 24)
		a.stdin = strings.NewReader(c.given)
		got, err := (&secretsSetOptions{}).value(t.Context(), a, "E")
		said := stderr.String()
		if err != nil {
			said += err.Error()
		}
		if got != c.want || !strings.Contains(said, c.named) || c.named == "" && said != "" {
			t.Errorf("%q: %q, %s", c.given, got, said)
		}
	}
}
