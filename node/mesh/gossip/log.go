package gossip

import (
	"bytes"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
)

// Any program that reaches the gossip port can make memberlist complain. So only the first complaints of a minute are logged, and the others are
// counted.
const (
	complaints     = 10
	complaintsEach = time.Minute
)

// memberLog logs the messages of memberlist.
type memberLog struct {
	log   hclog.Logger
	lines io.Writer // to log, at the level that each line names

	mu    sync.Mutex // guards the rest
	since time.Time
	count int

	foreign atomic.Int64 // messages that were encrypted with the secret of another mesh, or with none
}

func newMemberLog(log hclog.Logger) *memberLog {
	return &memberLog{log: log, lines: log.StandardWriter(&hclog.StandardLoggerOptions{InferLevels: true})}
}

func (l *memberLog) Write(line []byte) (int, error) {
	if bytes.HasPrefix(line, []byte("[DEBUG]")) || bytes.HasPrefix(line, []byte("[INFO]")) {
		return l.lines.Write(line)
	}
	if bytes.Contains(bytes.ToLower(line), []byte("no installed keys could decrypt")) { // memberlist reports it nowhere else
		l.foreign.Add(1)
	}
	l.mu.Lock()
	if l.count == 0 {
		l.since = time.Now()
	}
	l.count++
	leaveOut := l.count > complaints
	l.mu.Unlock()
	if leaveOut {
		return len(line), nil
	}
	return l.lines.Write(line)
}

// tally begins a new minute when one is over, and says how much was left out in it.
func (l *memberLog) tally(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.count == 0 || now.Sub(l.since) < complaintsEach {
		return
	}
	if more := l.count - complaints; more > 0 {
		l.log.Warn("more messages like the last ones were left out", "count", more, "since", l.since.Format(time.TimeOnly))
	}
	l.count = 0
}

// Foreign tells whether nodes with another secret have called this one.
func (g *Gossip) Foreign() bool { return g.memberLog.foreign.Load() > 0 }
