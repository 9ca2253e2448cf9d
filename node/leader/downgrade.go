package leader

import (
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// logDowngradeEnd logs that a committed batch has ruled out a downgrade, and which request did.
func (l *leader) logDowngradeEnd(decided []*pending, out core.Output) {
	fields := []any{"schema", l.Store.View().Schema()}
	for i, p := range decided {
		if out.Replies[i].DowngradeEnd == nil {
			continue
		}
		fields = append(fields, "request", scheduler.Name(p.request))
		if client, ok := p.request.(*scheduler.Authenticated); ok && client.By.Label() != "" {
			fields = append(fields, "by", client.By.Label())
		}
	}
	l.Log.Warn(out.DowngradeEnd.String(), fields...)
}
