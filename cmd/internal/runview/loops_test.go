package runview

import (
	"testing"

	"github.com/coflux-mesh/coflux/node/api/client"
)

func TestOnlyTheLatestLoopHasABar(t *testing.T) {
	t.Parallel()
	counted := client.MetricDefinition{Progress: true, Upper: new(4.0)}
	pr := &Progress{
		definitions: map[string]map[string]client.MetricDefinition{"e": {"item #1": counted, "item #2": counted, "rows": counted}},
		latest:      map[string]map[string]client.MetricPoint{"e": {"item #1": {At: 1, Value: 4}, "item #2": {At: 2, Value: 1}, "rows": {}}},
	}
	if bars := pr.bars("e"); len(bars) != 2 || bars[0].key != "item" || bars[0].value != 1 {
		t.Errorf("got %+v", bars)
	}
}
