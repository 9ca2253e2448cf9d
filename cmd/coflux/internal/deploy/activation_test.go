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
		{answers: nil, wantErr: true},
		{answers: []string{"k\n"}, carryOver: true},
		{answers: []string{"Start\n"}},
		{answers: []string{"\n"}, wantErr: true},
		{answers: []string{}, wantErr: true},
		{answers: []string{"k\n"}, yes: true, wantErr: true},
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
		o := &activationOptions{yes: c.yes}
		carryOver, err := o.chooseCarryOver(a, map[string]string{"m/new": "m/old"}, oldTriggers)
		if carryOver != c.carryOver || (err != nil) != c.wantErr || !strings.Contains(stderr.String(), "unprocessed files will be skipped") {
			t.Errorf("%+v: got %t, %v; stderr:\n%s", c, carryOver, err, &stderr)
		}
	}
}
