package gossip

import (
	"bytes"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
)

// Any program that reaches the gossip port can make memberlist log warnings, so they are rate
// limited: the first maxWarnings in each minute are logged and the rest are counted.
const (
	maxWarnings   = 10
	warningWindow = time.Minute
)

// memberLog logs the messages of memberlist.
type memberLog struct {
	log   hclog.Logger
	lines io.Writer // writes to log at the level named in each line

	mu    sync.Mutex // guards the fields below
	since time.Time
	count int

	foreign atomic.Int64 // messages encrypted with another mesh's secret, or not at all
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
	suppress := l.count > maxWarnings
	l.mu.Unlock()
	if suppress {
		return len(line), nil
	}
	return l.lines.Write(line)
}

// rollWindow starts a new window when the current one has ended, and logs how many messages were
// suppressed in it.
func (l *memberLog) rollWindow(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.count == 0 || now.Sub(l.since) < warningWindow {
		return
	}
	if suppressed := l.count - maxWarnings; suppressed > 0 {
		l.log.Warn("suppressed similar messages", "count", suppressed, "since", l.since.Format(time.TimeOnly))
	}
	l.count = 0
}

// SawForeignNodes reports whether nodes with a different secret have contacted this one.
func (g *Gossip) SawForeignNodes() bool { return g.memberLog.foreign.Load() > 0 }
