package agent

import (
	"errors"
	"slices"

	"github.com/coflux-mesh/coflux/node/internal/panics"
	"github.com/coflux-mesh/coflux/node/storage/filescan"
	"github.com/coflux-mesh/coflux/node/storage/s3"
	"github.com/coflux-mesh/coflux/node/wire"
)

// probe tells the leader the first files that this node sees in the directories of a trigger.
func (a *Agent) probe(ask *wire.Probe) {
	a.mu.Lock()
	conn := a.conn
	a.mu.Unlock()
	if conn == nil {
		return
	}
	answer := &wire.Probed{ID: ask.ID, Workspace: ask.Workspace, Trigger: ask.Trigger}
	if _, busy := a.watched.probing.LoadOrStore(ask.Trigger, true); busy {
		answer.Error = "the folder does not answer"
		conn.Send(&wire.Frame{Probed: answer})
		return
	}
	go func() { // not in a.wg, because a file server that hangs must not keep the node from stopping
		var err error
		bug := panics.Call(a.Log, "a probe of trigger "+ask.Trigger, func() { answer.Samples, err = a.samples(ask) })
		if err = errors.Join(err, bug); err != nil {
			answer.Samples, answer.Error = nil, err.Error()
		}
		a.watched.probing.Delete(ask.Trigger)
		conn.Send(&wire.Frame{Probed: answer})
	}()
}

func (a *Agent) samples(ask *wire.Probe) (samples [][]string, err error) {
	for _, text := range slices.DeleteFunc(slices.Clone(ask.Source.What), s3.Is) {
		p, err := filescan.Parse(text)
		if err != nil {
			return nil, err
		}
		var paths []string
		if err := a.Values.User.Do(func() (err error) {
			paths, err = filescan.Sample(a.Ctx, &ask.Source, p)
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
