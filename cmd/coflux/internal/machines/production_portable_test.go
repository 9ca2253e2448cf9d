//go:build !linux || portable

package machines

import (
	"fmt"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
)

func TestWorkersAndBenchmarksAreRefused(t *testing.T) {
	for name, run := range map[string]cli.RunFunc{"worker": new(WorkerOptions).Run, "bench": new(BenchOptions).Run, "pools worker": RunLaunchedWorker} {
		if err := run(t.Context(), &cli.App{}, nil); fmt.Sprint(err) != "this command requires Linux" {
			t.Errorf("%s: %v", name, err)
		}
	}
}
