package daemon

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/config"
)

func TestTokensArePrintedOnlyToATerminal(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		flag          string
		onTerminal    bool
		tokens, hints int
	}{
		{"", true, 3, 0},
		{"", false, 0, 2},
		{"--print-tokens", false, 3, 0},
		{"--print-tokens=false", true, 0, 0},
	} {
		s := newSettings()
		if err := s.parse(strings.Fields(tt.flag), func(string) (string, bool) { return "", false }); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		s.announceAccess(&out, tt.onTerminal)
		if s.cfg.OnCreated != nil {
			s.cfg.OnCreated(config.JoinInstructions{JoinToken: "cflj_a", AdminToken: "cflx_a"})
			s.cfg.OnSecured("https://a", "cflx_a")
		}
		text := out.String()
		tokens := strings.Count(text, "cflj_a") + strings.Count(text, "cflx_a")
		if tokens != tt.tokens || strings.Count(text, "coflux-node admin-token --data-dir /") != tt.hints {
			t.Errorf("%+v: %s", tt, text)
		}
	}
}
