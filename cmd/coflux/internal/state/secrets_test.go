package state

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
)

// Characters that editors add to a value are stripped. Other invisible characters are kept, and
// reported to the user.
func TestSecretValueNormalization(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ input, want, wantMessage string }{
		{"secret", "secret", ""},
		{"\xef\xbb\xbfse cret\r\n", "se cret", ""},
		{"-----BEGIN\r\nx\r\n", "-----BEGIN\nx", ""},
		{"secret\n\n", "secret\n", "ends with 1 extra newline"},
		{" secret  \n", " secret  ", "begins with 1 space and ends with 2 spaces"},
		{"secret\t\n", "secret\t", "ends with spaces, tabs or newlines"},
		{"  ", "  ", "begins with 2 spaces"},
		{"\xff\xfes\x00", "s", ""},
		{"gr\xfc\xdfe", "", "UTF-8"},
	} {
		a, _, stderr := clitest.TerminalApp(nil, 24)
		a.Stdin = strings.NewReader(c.input)
		got, err := (&SecretsSetOptions{}).readValue(t.Context(), a, "E")
		message := stderr.String()
		if err != nil {
			message += err.Error()
		}
		if got != c.want || !strings.Contains(message, c.wantMessage) || c.wantMessage == "" && message != "" {
			t.Errorf("%q: %q, %s", c.input, got, message)
		}
	}
}
