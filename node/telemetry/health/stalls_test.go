package health

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/apitype"
)

func TestPastStallIsOnlyANote(t *testing.T) {
	t.Parallel()
	f := healthySnapshot()
	f.Mesh.Nodes[1].Stalls = []apitype.Stall{{At: 1, DurationMs: 9000, Resource: "memory", Cause: "memory pressure", RunID: "R1"}}
	report := Check(f, Options{MaxBackupAge: DefaultMaxBackupAge})
	if got := fmt.Sprint(report); !report.Healthy || !strings.Contains(got, "stalled for 9s at ") || !strings.Contains(got, "memory pressure, mostly run R1") {
		t.Error(got)
	}
}

// Overloaded voters may answer gossip and nothing else.
func TestNoRecoveryWhileVotersAnswer(t *testing.T) {
	t.Parallel()
	f := healthySnapshot()
	f.Mesh = apitype.Nodes{Nodes: []apitype.Node{
		{Name: "a", Role: "voter", State: "alive", Slots: new(1), Stalls: []apitype.Stall{{At: 1, DurationMs: 9000, Resource: "disk", Cause: "its disk did not respond", Ongoing: true}}},
		{Name: "b", Role: "voter", State: "alive"},
		{Name: "c", Role: "voter", State: "gone"},
	}}
	if got := fmt.Sprint(Check(f, Options{})); strings.Contains(got, "recover") || !strings.Contains(got, "a has been stalled for 9s") {
		t.Error(got)
	}
}
