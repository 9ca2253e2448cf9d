package polls

import (
	"errors"
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/node/internal/panics"
	"github.com/coflux-mesh/coflux/node/internal/serial"
	"github.com/coflux-mesh/coflux/node/secret/mask"
	"github.com/coflux-mesh/coflux/node/storage/filescan"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// maxOutputLines is the maximum number of lines of a function's output that a poll keeps, and
// maxLineBytes is the maximum length of each line.
const maxOutputLines, maxLineBytes = 60, 500

// functionPoll is the Caller of a function with @trigger. Its process reports findings as calls of
// the workflow, and state as checkpoints (sdk/coflux/_runtime/_executing/_poll.py). None of this leaves the
// agent until the function has returned.
type functionPoll struct {
	*triggerPoll
	id        string // of its job
	transfers *values.Files
	// effects keeps the process's requests in order while values are moved to and from blobs.
	effects serial.Queue
	// failure and saveErr are accessed only from the effects queue. saveErr fails a function that returns.
	failure, saveErr error
	lines            mask.Lines // accessed only by Log
	ended            chan error
}

var (
	_ protocol.Caller       = (*functionPoll)(nil)
	_ protocol.HandoverHost = (*functionPoll)(nil)
)

// levelWarning is the level of a warning in a log line.
const levelWarning = 4

// errKilled is the failure of a function that has ended without a result.
var errKilled = errors.New("the poll process was killed because the node is stopping or lost contact with the mesh")

// pollFunction runs the trigger's function.
func (tp *triggerPoll) pollFunction(secrets map[string]string) error {
	id := "poll-" + tp.request.ID
	job := protocol.Job{
		ExecutionID: id,
		Poll:        true,
		Code:        tp.request.Code,
		Module:      tp.request.Module,
		Target:      tp.request.Target,
		Timeout:     wire.Millis(tp.request.Source.Timeout),
		Vars:        tp.request.Env,
		Secrets:     secrets,
		Checkpoints: map[string]protocol.Value{},
	}
	for _, m := range tp.request.State {
		if filescan.IsPart(m.Name) {
			continue
		}
		value, err := tp.scope.LoadValue(tp.ctx, &m.Value)
		if err != nil {
			return fmt.Errorf("cannot read the trigger state: %w", err)
		}
		job.Checkpoints[m.Name] = value
	}
	f := &functionPoll{
		triggerPoll: tp,
		id:          id,
		transfers:   values.NewFiles(tp.poller.Store, tp.poller.Transfers),
		failure:     errKilled,
		ended:       make(chan error, 1),
	}
	if err := tp.poller.Runner.Run(job, f); err != nil {
		if errors.Is(err, pyexec.ErrFenced) {
			tp.poller.OnFenced()
		}
		return err
	}
	select {
	case err := <-f.ended:
		return err
	case <-tp.ctx.Done():
		tp.poller.Runner.Kill(id)
		return tp.ctx.Err()
	}
}

// do queues a request from the process. If it panics, only this poll fails.
func (f *functionPoll) do(request func()) {
	f.effects.Do(func() {
		if panicErr := panics.Call(f.poller.Log, "a function poll", request); panicErr != nil {
			f.saveErr = errors.New(panics.BugMessage + panicErr.Error())
			f.failure = f.saveErr
			f.poller.Runner.Kill(f.id)
		}
	})
}

// Submit records the argument of a run.
func (f *functionPoll) Submit(req protocol.SubmitRequest, reply func(protocol.SubmitReply, error)) {
	f.do(func() {
		argument, err := state.Value{}, errors.New("a trigger must submit one argument at a time")
		if len(req.Arguments) == 1 {
			argument, err = f.scope.StoreValue(f.ctx, &req.Arguments[0])
		}
		if err == nil {
			err = f.add(argument, preview.Arguments([]state.Value{argument}))
		}
		reply(protocol.SubmitReply{ExecutionID: f.id}, err)
	})
}

// SaveCheckpoints records the trigger's new state.
func (f *functionPoll) SaveCheckpoints(update protocol.CheckpointUpdate, done func()) {
	f.do(func() {
		defer done()
		for name, v := range update.Set {
			if name == state.ExistingPart { // the scheduler reads it, so it must be inline and unmasked
				f.newState = append(f.newState, state.TriggerStatePart{Name: name, Value: state.Value{Data: v.Value}})
				f.noteExisting()
				continue
			}
			value, err := f.scope.StoreValue(f.ctx, &v)
			if err != nil {
				f.saveErr = fmt.Errorf("cannot store the trigger state: %w", err)
			}
			f.newState = append(f.newState, state.TriggerStatePart{Name: name, Value: value})
		}
	})
}

// noteExisting explains why a dry run shows no runs for the existing items.
func (f *functionPoll) noteExisting() {
	polled := state.Trigger{Source: f.request.Source, State: f.newState}
	if count := polled.ExistingWaiting(); count > 0 && f.request.DryRun {
		f.note("existing %ss would wait for a choice: %d", polled.Source.ExistingNoun(), count)
	}
}

// PersistAsset creates an asset, whose row is written with the poll's findings.
func (f *functionPoll) PersistAsset(req protocol.AssetRequest, reply func(protocol.AssetReply, error)) {
	f.do(func() {
		list, err := f.transfers.AssetList(f.ctx, req)
		var ref state.Reference
		if err == nil {
			ref, err = f.addAsset(list)
		}
		encoded, _ := values.EncodeReference(ref) // cannot fail: only strings and numbers
		reply(protocol.AssetReply{AssetID: ref.ID, Reference: encoded}, err)
	})
}

// UploadBlob stores a file.
func (f *functionPoll) UploadBlob(path string, reply func(string, error)) {
	f.transfers.UploadBlob(f.ctx, path, reply)
}

// DownloadBlob writes a blob to a file of the process.
func (f *functionPoll) DownloadBlob(key, path string, part protocol.ByteRange, reply func(error)) {
	f.transfers.DownloadBlob(f.ctx, key, path, part, reply)
}

// Log keeps the last lines of output. Warnings from the SDK become notes.
func (f *functionPoll) Log(level int, template *string, _ map[string]protocol.Value) {
	if template == nil {
		return
	}
	text := f.lines.Text(f.scope.Mask(), level, *template)
	if level == levelWarning {
		f.note("%s", values.TruncateMiddle(text, maxLineBytes))
	} else {
		f.print(text)
	}
}

func (f *functionPoll) print(text string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for line := range strings.Lines(text) {
		line = values.TruncateMiddle(strings.TrimRight(line, "\r\n"), maxLineBytes)
		f.pollResult.Output = append(f.pollResult.Output, line)
	}
	if n := len(f.pollResult.Output); n > maxOutputLines {
		f.pollResult.Output = f.pollResult.Output[n-maxOutputLines:]
		f.pollResult.Output[0] = "(earlier lines omitted)"
	}
}

// Result records the function's result.
func (f *functionPoll) Result(r protocol.Result) {
	f.do(func() {
		if r.Release != nil {
			r.Release()
		}
		switch r.Error = values.RedactError(f.scope.Mask(), r.Error); {
		case r.Timeout:
			f.failure = fmt.Errorf("%s took longer than its timeout of %s", f.request.Source.What[0], wire.Millis(f.request.Source.Timeout))
		case r.Error != nil:
			exception := values.ResultToState(r).Error
			for _, frame := range exception.Frames {
				if frame.File != "" {
					f.print(fmt.Sprintf("  File %q, line %d, in %s\n    %s", frame.File, frame.Line, frame.Name, frame.Code))
				}
			}
			f.failure = errors.New(exception.Summary())
		default:
			f.failure = f.saveErr
		}
	})
}

// ReleaseFiles calls release after the queued effects, which are what reads the files of values.
func (f *functionPoll) ReleaseFiles(release func()) {
	f.do(func() { go release() })
}

// A poll is a protocol.HandoverHost so that its subprocesses may finish after the job's SIGTERM. It
// has no attempt that the signal could interrupt.

func (*functionPoll) NoteSIGTERM()                          {}
func (*functionPoll) CheckSIGTERM(_ bool, reply func(bool)) { reply(false) }

func (f *functionPoll) Terminated() { f.effects.Do(func() { f.ended <- f.failure }) }
func (f *functionPoll) Lost()       { f.Terminated() }

// The methods below apply only to runs. The SDK calls none of them in a poll.

var errNoRun = &protocol.RequestError{Code: core.CodeNotSupported, Message: "not supported in a trigger: do this in its workflow instead"}

func (*functionPoll) Select(_ protocol.SelectRequest, reply func(*protocol.Outcome, error)) {
	reply(nil, errNoRun)
}

func (*functionPoll) StartRun(_ protocol.StartRunRequest, reply func(string, error)) {
	reply("", errNoRun)
}

func (*functionPoll) RevokeTasks(_ protocol.RevokeRequest, reply func(error)) { reply(errNoRun) }

func (*functionPoll) InspectCelery(_ protocol.InspectCeleryRequest, reply func(any, error)) {
	reply(nil, errNoRun)
}

func (*functionPoll) PurgeCeleryQueue(_ protocol.PurgeRequest, reply func(any, error)) {
	reply(nil, errNoRun)
}

func (*functionPoll) Workspace() string { return "" }

func (*functionPoll) Input(_ protocol.InputRequest, reply func(protocol.InputReply, error)) {
	reply(protocol.InputReply{}, errNoRun)
}

func (*functionPoll) AwaitEvent(_ protocol.EventRequest, reply func(protocol.EventReply, error)) {
	reply(protocol.EventReply{}, errNoRun)
}

func (*functionPoll) ConsumeEvent(_ protocol.EventRequest, reply func(protocol.EventReply, error)) {
	reply(protocol.EventReply{}, errNoRun)
}

func (*functionPoll) SendEvent(_ protocol.EventRequest, reply func(protocol.EventReply, error)) {
	reply(protocol.EventReply{}, errNoRun)
}

func (*functionPoll) OpenStream(_ protocol.StreamRequest, _ protocol.Streams, reply func(protocol.StreamReply, error)) {
	reply(protocol.StreamReply{}, errNoRun)
}

func (*functionPoll) State(_ protocol.StateRequest, reply func(protocol.StateReply, error)) {
	reply(protocol.StateReply{}, errNoRun)
}

func (*functionPoll) GetAsset(_ string, reply func(protocol.AssetEntries, error)) {
	reply(protocol.AssetEntries{}, errNoRun)
}

func (*functionPoll) Cancel(_ protocol.CancelRequest, reply func(error)) { reply(errNoRun) }
func (*functionPoll) MayHaveEffect()                                     {}

func (*functionPoll) ClaimOnce(_ protocol.OnceRequest, reply func(protocol.OnceReply, error)) {
	reply(protocol.OnceReply{}, errNoRun)
}
func (*functionPoll) UndoOnce(_ protocol.UndoRequest, reply func(error))   { reply(errNoRun) }
func (*functionPoll) ReadTime()                                            {}
func (*functionPoll) KeepLimits(_ bool, reply func(error))                 { reply(errNoRun) }
func (*functionPoll) Label(_ map[string]string, reply func(error))         { reply(errNoRun) }
func (*functionPoll) Suspend(_ protocol.SuspendRequest, reply func(error)) { reply(errNoRun) }
func (*functionPoll) Flush(reply func(error))                              { reply(errNoRun) }
func (*functionPoll) StreamItem(_ int, _ protocol.StreamItem, done func()) { done() }
func (*functionPoll) CloseStream(int, *protocol.Error)                     {}
func (*functionPoll) ReadStream(protocol.ReadRequest, protocol.Streams)    {}
func (*functionPoll) AckStream(int64, int64)                               {}
func (*functionPoll) UnsubscribeStream(int64)                              {}
func (*functionPoll) Group(int, string)                                    {}
func (*functionPoll) DefineMetric(string, protocol.MetricDefinition)       {}
func (*functionPoll) Metric(string, float64, *float64)                     {}
func (*functionPoll) ReportUsage(protocol.Usage)                           {}
func (*functionPoll) WarnOnce(string)                                      {}

func (*functionPoll) Cleanup(_ protocol.CleanupRequest, reply func(protocol.CleanupReply, error)) {
	reply(protocol.CleanupReply{}, errNoRun)
}
func (*functionPoll) AwaitInterruption(func(protocol.Interruption)) {}
func (*functionPoll) StartCleanup()                                 {}

func (*functionPoll) RejectCached(_ protocol.RejectRequest, reply func(protocol.RejectReply, error)) {
	reply(protocol.RejectReply{}, errNoRun)
}
