package agent

import (
	"errors"
	"slices"

	"github.com/coflux-mesh/coflux/node/internal/panics"
	"github.com/coflux-mesh/coflux/node/storage/filescan"
	"github.com/coflux-mesh/coflux/node/storage/s3"
	"github.com/coflux-mesh/coflux/node/wire"
)

// probe sends the leader the first files that this node finds in a trigger's directories.
func (a *Agent) probe(request *wire.Probe) {
	a.mu.Lock()
	conn := a.conn
	a.mu.Unlock()
	if conn == nil {
		return
	}
	response := &wire.ProbeResult{ID: request.ID, Workspace: request.Workspace, Trigger: request.Trigger}
	if _, busy := a.filePolls.probing.LoadOrStore(request.Trigger, true); busy {
		response.Error = "the folder is not responding"
		conn.Send(&wire.Frame{ProbeResult: response})
		return
	}
	go func() { // not in a.wg, because a file server that hangs must not keep the node from stopping
		var err error
		panicErr := panics.Call(a.Log, "a probe of trigger "+request.Trigger, func() { response.Samples, err = a.sampleFiles(request) })
		if err = errors.Join(err, panicErr); err != nil {
			response.Samples, response.Error = nil, err.Error()
		}
		a.filePolls.probing.Delete(request.Trigger)
		conn.Send(&wire.Frame{ProbeResult: response})
	}()
}

func (a *Agent) sampleFiles(request *wire.Probe) (samples [][]string, err error) {
	for _, pattern := range slices.DeleteFunc(slices.Clone(request.Source.What), s3.IsURL) {
		p, err := filescan.Parse(pattern)
		if err != nil {
			return nil, err
		}
		var paths []string
		if err := a.Values.User.Do(func() (err error) {
			paths, err = filescan.Sample(a.Ctx, &request.Source, p)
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
