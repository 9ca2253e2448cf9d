package cli_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/node/api/client"
)

func TestExitStatus(t *testing.T) {
	t.Parallel()
	_, missingErr := os.ReadFile(filepath.Join(t.TempDir(), "missing"))
	_, unreadableErr := os.ReadFile(t.TempDir())
	for _, c := range []struct {
		err  error
		want int
	}{
		{nil, 0},
		{cli.ErrQuiet, 1},
		{context.Canceled, 1},
		{&fs.PathError{Op: "write", Path: "f", Err: errors.New("disk full")}, 1},
		{clierr.WithHint(clierr.Failed(errors.New("2 runs failed")), "run them again"), 1},
		{&client.Error{Status: 500, Code: "internal"}, 1},
		{errors.New("--memo and --no-memo are mutually exclusive"), 2},
		{&cli.UsageError{nil, "unknown flag"}, 2},
		{missingErr, 2},
		{unreadableErr, 1},
		{fmt.Errorf("failed to submit workflow: %w", &client.Error{Status: 400, Code: client.CodeBadRequest}), 2},
		{&client.Error{Status: 401, Code: client.CodeUnauthorized}, 2},
		{&client.Error{Status: 503, Code: client.CodeNoQuorum}, 3},
		{clierr.WithHint(&client.SilentError{Base: "http://n1"}, "try another node"), 3},
		{&client.LostError{Node: "http://n1", Err: errors.New("EOF")}, 3},
		{&cli.ExitError{7}, 7},
	} {
		if got := cli.ExitStatus(c.err); got != c.want {
			t.Errorf("%v: status %d, want %d", c.err, got, c.want)
		}
	}
}
