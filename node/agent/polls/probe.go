package polls

import (
	"context"
	"errors"
	"slices"

	"github.com/coflux-mesh/coflux/node/internal/panics"
	"github.com/coflux-mesh/coflux/node/storage/filescan"
	"github.com/coflux-mesh/coflux/node/storage/s3"
	"github.com/coflux-mesh/coflux/node/wire"
)

// Probe replies with the first files that this node finds in a trigger's directories. It does not block.
func (p *Poller) Probe(ctx context.Context, request *wire.Probe, reply func(*wire.ProbeResult)) {
	response := &wire.ProbeResult{ID: request.ID, Workspace: request.Workspace, Trigger: request.Trigger}
	if _, busy := p.filePolls.probing.LoadOrStore(request.Trigger, true); busy {
		response.Error = "the folder is not responding"
		reply(response)
		return
	}
	go func() { // not awaited, because a file server that hangs must not keep the node from stopping
		var err error
		subject := "a probe of trigger " + request.Trigger
		panicErr := panics.Call(p.Log, subject, func() { response.Samples, err = p.sampleFiles(ctx, request) })
		if err = errors.Join(err, panicErr); err != nil {
			response.Samples, response.Error = nil, err.Error()
		}
		p.filePolls.probing.Delete(request.Trigger)
		reply(response)
	}()
}

func (p *Poller) sampleFiles(ctx context.Context, request *wire.Probe) (samples [][]string, err error) {
	for _, pattern := range slices.DeleteFunc(slices.Clone(request.Source.What), s3.IsURL) {
		parsed, err := filescan.Parse(pattern)
		if err != nil {
			return nil, err
		}
		var paths []string
		if err := p.Store.User.Do(func() (err error) {
			paths, err = filescan.Sample(ctx, &request.Source, parsed)
			return err
		}); err != nil {
			return nil, err
		}
		for i := range paths {
			paths[i] = filescan.Printable(paths[i])
		}
		samples = append(samples, paths)
	}
	return samples, nil
}
