package pyexec

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// The targets of a process group share long-lived processes, like those of Celery's prefork pool.
// Such a process keeps its threads and subprocesses, and outlives an attempt that fails, suspends or
// cancels itself (sdk/coflux/_runtime/_executing/_group_process.py).

// logBetweenCalls writes the output of an idle process of a group to the node's log.
func (e *executor) logBetweenCalls(text string) {
	if env := e.groupEnv.Load(); env != nil && text != "" {
		e.pool.log.Info("output of a process between tasks", "process", e.name, "text", e.pool.redact(*env, strings.ToValidUTF8(text, "\uFFFD")))
	}
}

// onEndAttempt handles the final message of an execution that suspends or cancels itself. The
// process waits for its next job, which it can get once the host has killed the execution.
func onEndAttempt(x *execution, _ int64, params json.RawMessage) error {
	var p struct {
		Delay *protocol.Millis `json:"delay"` // nil cancels
		leftovers
		reportedUsage
	}
	if err := protocol.Parse(params, &p); err != nil {
		x.deliverError(fmt.Sprintf("the end of the attempt could not be read: %v", err))
		return nil
	}
	x.measure(p.usage())
	x.exec.drainOutput()
	x.endLines()
	var once sync.Once // the host may kill it repeatedly, and also refuse the request
	detach := func() {
		if !x.exec.tryReuse(x, p.leftovers) {
			x.exec.stop(x, x.exec.closeInput)
		}
	}
	onReply := func(err error) {
		if err != nil {
			go once.Do(func() { x.deliverError(err.Error()) })
		}
	}
	x.call(func(h protocol.Caller) {
		x.logLeftoverFiles()
		x.logDeployedWrites()
		x.stopTimer()
		x.detach.Store(new(func() { go once.Do(detach) }))
		if p.Delay != nil {
			h.Suspend(protocol.SuspendRequest{Delay: *p.Delay}, onReply)
		} else {
			h.Cancel(protocol.CancelRequest{Handles: []protocol.Handle{{Type: "execution", ID: x.job.ExecutionID}}}, onReply)
		}
	})
	return nil
}

// groupModules returns the modules that have targets of a process group.
func groupModules(targets []protocol.Target) (modules []string) {
	for _, t := range targets {
		if t.ProcessGroup != "" && !slices.Contains(modules, t.Module) {
			modules = append(modules, t.Module)
		}
	}
	return modules
}

// groupPart returns the part of fs that serves its process group, or else fs.
func (fs *forkServer) groupPart() *forkServer {
	if fs.parts != nil && len(fs.groupModules) > 0 {
		return fs.parts[fs.groupModules[0]]
	}
	return fs
}

func (fs *forkServer) groupWarning() string {
	return "each new process imports the application again, because " + fs.unforkableReason
}
