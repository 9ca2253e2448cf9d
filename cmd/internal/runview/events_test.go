package runview

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/api/client"
)

func TestTreeShowsAwaitedEvents(t *testing.T) {
	t.Parallel()
	for events, want := range map[string]string{
		`{"key":"a","status":"received"}`:                               `Running...`,
		`{"key":"a","status":"timeout"},{"key":"b","status":"waiting"}`: `Waiting for the event "b"`,
		`{"key":"a","status":"waiting"},{"key":"b","status":"waiting"}`: `Waiting for the event "a" and 1 more`,
	} {
		var doc *client.Run
		if err := json.Unmarshal([]byte(`{"steps":{"R1:1":{"stepNumber":1,"events":[`+events+`],
			"executions":{"1":{"executionId":"R1:1:1","assignedAt":10}}}}}`), &doc); err != nil {
			t.Fatal(err)
		}
		if got := Tree("R1", doc, time.UnixMilli(2010), &Progress{})[0].Render(0, false); !strings.HasSuffix(got, want) {
			t.Errorf("the step is shown as %q, want the suffix %q", got, want)
		}
	}
}
