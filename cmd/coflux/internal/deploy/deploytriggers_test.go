package deploy

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/node/api/client"
)

func TestRenamedTriggerPrompt(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		answers            []string // nil = no terminal
		yes                bool
		carryOver, wantErr bool
	}{
		{answers: nil},
		{answers: []string{"\n"}, carryOver: true},
		{answers: []string{"maybe\n", "No\n"}},
		{answers: []string{}, wantErr: true},
		{answers: []string{"y\n"}, yes: true},
	} {
		var stderr bytes.Buffer
		a, remaining := &cli.App{Stderr: &stderr}, c.answers
		if c.answers != nil {
			a.ReadLine = func() (line string, err error) {
				if len(remaining) == 0 {
					return "", io.EOF
				}
				line, remaining = remaining[0], remaining[1:]
				return line, nil
			}
		}
		oldTriggers := map[string]client.Trigger{"m/old": {Source: client.Source{Kind: "files", SkipExisting: true}}}
		carryOver, err := (&renameOptions{yes: c.yes}).promptCarryOver(a, map[string]string{"m/new": "m/old"}, oldTriggers)
		if carryOver != c.carryOver || (err != nil) != c.wantErr || !strings.Contains(stderr.String(), "unprocessed files will be skipped") {
			t.Errorf("%+v: got %t, %v; stderr:\n%s", c, carryOver, err, &stderr)
		}
	}
}
