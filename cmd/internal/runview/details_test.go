package runview

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// A step's streams and checkpoints are shown below it.
func TestTreeShowsStreamsAndCheckpoints(t *testing.T) {
	t.Parallel()
	step := &client.Step{StepNumber: 1, Executions: map[string]*client.Execution{"1": {ExecutionID: "R1:1:1"}}}
	doc := &client.Run{Steps: map[string]*client.Step{"R1:1": step}}
	step.Streams = map[string]client.StreamFacts{"R1:1_0": {State: "open", Length: 1}, "R1:1_1": {State: "errored", Length: 20}}
	step.Checkpoints = map[string]client.Value{"large": {Type: "blob", Size: 5000}, "page": {Type: "raw", Data: []byte("7")}}
	for i := range maxDetails {
		step.Checkpoints[fmt.Sprint("x", i)] = client.Value{Type: "raw", Data: []byte(`"` + strings.Repeat("a", 99) + `"`)}
	}
	var got []string
	for _, l := range Tree("R1", doc, time.UnixMilli(2010), nil)[1:] {
		got = append(got, l.Render(0, false))
	}
	long := ` = "` + strings.Repeat("a", maxCheckpointLen-1) + "…"
	want := []string{"  stream R1:1_0 1 item, open", "  stream R1:1_1 20 items, ended (errored)", `  checkpoint "large" = 4.9KiB`, `  checkpoint "page" = 7`,
		`  checkpoint "x0"` + long, `  checkpoint "x1"` + long, `  checkpoint "x2"` + long, "  5 of 7 checkpoints: 'coflux runs inspect -o json' shows all"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
