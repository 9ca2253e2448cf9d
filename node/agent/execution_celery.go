package agent

import (
	"io"
	"os"

	"github.com/coflux-mesh/coflux/node/value/celeryreport"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/celery"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/oklog/ulid/v2"
)

// InspectCelery reports on the Celery application of the execution's workspace.
func (rl *relay) InspectCelery(req protocol.InspectCeleryRequest, reply func(any, error)) {
	rl.requestCeleryReport(&celery.Inspect{Execution: rl.id, Query: celery.Query(req)}, reply)
}

// PurgeCeleryQueue cancels queued Celery tasks in the execution's workspace.
func (rl *relay) PurgeCeleryQueue(req protocol.PurgeRequest, reply func(any, error)) {
	rl.requestCeleryReport(&celery.Purge{Execution: rl.id, RequestID: ulid.Make().String(), Queue: req.Queue, Cursor: req.Cursor}, reply)
}

func (rl *relay) requestCeleryReport(r core.RequestFor[celery.Response], reply func(any, error)) {
	open := func(key string) (io.ReadCloser, error) {
		path, err := rl.cfg.Values.Blobs.Path(rl.ctx, key)
		if err != nil {
			return nil, err
		}
		return os.Open(path)
	}
	rl.effects.do(func() {
		rl.outbox.sendRequest(r, func(decided core.Reply) {
			p := decided.To(r)
			if p.Err != nil {
				reply(nil, &protocol.RequestError{Code: p.Err.Code, Message: p.Err.Message})
				return
			}
			go func() { reply(celeryreport.Document(p.Response.Celery, open)) }() // it may have to fetch blobs
		})
	})
}
