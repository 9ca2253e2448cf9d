package agent

import (
	"errors"
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/panics"
	"github.com/coflux-mesh/coflux/node/storage/filescan"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/scheduler"
)

// keptLines is how many lines of a function's output a look keeps, and longestLine how many bytes of each.
const keptLines, longestLine = 60, 500

// functionLook is the Caller of a function with @trigger. Its process says what it has found as calls of the workflow, and its state as checkpoints
// (sdk/coflux/_runtime/_poll.py). Nothing of that leaves the agent before the function has returned.
type functionLook struct {
	*look
	failure error // only effects touches it
	ended   chan error
}

// byFunction runs the function of the trigger.
func (l *look) byFunction(secrets map[string]string) error {
	job := pyexec.Job{ExecutionID: l.id, Look: true, Code: l.ask.Code, Module: l.ask.Module, Target: l.ask.Target, Timeout: wire.Millis(l.ask.Source.Timeout),
		Secrets: secrets, Checkpoints: map[string]pyexec.Value{}}
	for _, m := range l.ask.Memory {
		if filescan.IsPart(m.Name) {
			continue
		}
		value, err := l.give(l.ctx, &m.Value)
		if err != nil {
			return fmt.Errorf("its state cannot be read: %w", err)
		}
		job.Checkpoints[m.Name] = value
	}
	f := &functionLook{look: l, failure: errors.New("its process was ended, because the node stops or was out of contact"), ended: make(chan error, 1)}
	if err := l.a.Runner.Run(job, f); err != nil {
		if errors.Is(err, pyexec.ErrFenced) {
			l.a.refused()
		}
		return err
	}
	select {
	case err := <-f.ended:
		return err
	case <-l.ctx.Done():
		l.a.Runner.Kill(l.id)
		return l.ctx.Err()
	}
}

// do queues a request of the process. If it meets a bug of the node, only this look fails.
func (f *functionLook) do(request func()) {
	f.effects.do(func() {
		if bug := panics.Call(f.a.Log, "a look of a function", request); bug != nil {
			f.lost = errors.New(bugMessage + bug.Error())
			f.failure = f.lost
			f.a.Runner.Kill(f.id)
		}
	})
}

// Submit takes the argument of a run.
func (f *functionLook) Submit(req pyexec.SubmitRequest, reply func(pyexec.SubmitReply, error)) {
	f.do(func() {
		argument, err := state.Value{}, errors.New("a trigger hands over one argument at a time")
		if len(req.Arguments) == 1 {
			argument, err = f.keep(f.ctx, &req.Arguments[0])
		}
		if err == nil {
			err = f.add(argument, preview.Arguments([]state.Value{argument}))
		}
		reply(pyexec.SubmitReply{ExecutionID: f.id}, err)
	})
}

// SaveCheckpoints takes the new state.
func (f *functionLook) SaveCheckpoints(update pyexec.CheckpointUpdate, done func()) {
	f.do(func() {
		defer done()
		for name, v := range update.Set {
			value, err := f.keep(f.ctx, &v)
			if err != nil {
				f.lost = fmt.Errorf("its state cannot be stored: %w", err)
			}
			f.memory = append(f.memory, state.Memory{Name: name, Value: value})
		}
	})
}

// PersistAsset makes an asset, of which the row is written with what the look has found.
func (f *functionLook) PersistAsset(req pyexec.AssetRequest, reply func(pyexec.AssetReply, error)) {
	f.do(func() {
		list, err := f.assetList(req)
		var ref state.Reference
		if err == nil {
			ref, err = f.addAsset(list)
		}
		text, _ := named(ref) // texts and numbers
		reply(pyexec.AssetReply{AssetID: ref.ID, Reference: text}, err)
	})
}

// Log keeps the last lines. Warnings of our package become notes.
func (f *functionLook) Log(level int, template *string, _ map[string]pyexec.Value) {
	if template == nil {
		return
	}
	text := f.lines.Text(f.mask.Load(), level, *template)
	if level == levelWarning {
		f.note("%s", cut(text, longestLine))
	} else {
		f.print(text)
	}
}

func (f *functionLook) print(text string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for line := range strings.Lines(text) {
		f.said.Output = append(f.said.Output, cut(strings.TrimRight(line, "\r\n"), longestLine))
	}
	if n := len(f.said.Output); n > keptLines {
		f.said.Output = f.said.Output[n-keptLines:]
		f.said.Output[0] = "(earlier lines are left out)"
	}
}

// Result notes how the function has ended.
func (f *functionLook) Result(r pyexec.Result) {
	f.do(func() {
		if r.Release != nil {
			r.Release()
		}
		switch r.Error = hideError(f.mask.Load(), r.Error); {
		case r.Timeout:
			f.failure = fmt.Errorf("%s took longer than its timeout of %s", f.ask.Source.What[0], wire.Millis(f.ask.Source.Timeout))
		case r.Error != nil:
			raised := resultToState(r).Error
			for _, at := range raised.Frames {
				if at.File != "" {
					f.print(fmt.Sprintf("  File %q, line %d, in %s\n    %s", at.File, at.Line, at.Name, at.Code))
				}
			}
			f.failure = errors.New(raised.Summary())
		default:
			f.failure = f.lost
		}
	})
}

func (f *functionLook) Terminated() { f.effects.do(func() { f.ended <- f.failure }) }
func (f *functionLook) Lost()       { f.Terminated() }

// What follows belongs to runs. Our package asks for none of it in a look.

var errNoRun = &pyexec.RequestError{Code: scheduler.CodeNotSupported, Message: "a trigger only looks: do this in its workflow"}

func (*functionLook) Select(_ pyexec.SelectRequest, reply func(*pyexec.Outcome, error)) {
	reply(nil, errNoRun)
}

func (*functionLook) Input(_ pyexec.InputRequest, reply func(pyexec.InputReply, error)) {
	reply(pyexec.InputReply{}, errNoRun)
}

func (*functionLook) OpenStream(_ pyexec.StreamRequest, _ pyexec.Streams, reply func(pyexec.StreamReply, error)) {
	reply(pyexec.StreamReply{}, errNoRun)
}

func (*functionLook) GetAsset(_ string, reply func(pyexec.AssetEntries, error)) {
	reply(pyexec.AssetEntries{}, errNoRun)
}

func (*functionLook) Cancel(_ pyexec.CancelRequest, reply func(error))   { reply(errNoRun) }
func (*functionLook) Label(_ map[string]string, reply func(error))       { reply(errNoRun) }
func (*functionLook) Suspend(_ pyexec.SuspendRequest, reply func(error)) { reply(errNoRun) }
func (*functionLook) Flush(reply func(error))                            { reply(errNoRun) }
func (*functionLook) StreamItem(_ int, _ pyexec.StreamItem, done func()) { done() }
func (*functionLook) CloseStream(int, *pyexec.Error)                     {}
func (*functionLook) ReadStream(pyexec.ReadRequest, pyexec.Streams)      {}
func (*functionLook) AckStream(int64, int64)                             {}
func (*functionLook) LeaveStream(int64)                                  {}
func (*functionLook) Group(int, string)                                  {}
func (*functionLook) DefineMetric(string, pyexec.MetricDefinition)       {}
func (*functionLook) Metric(string, float64, *float64)                   {}
func (*functionLook) Used(pyexec.Usage)                                  {}
func (*functionLook) WarnOnce(string)                                    {}
