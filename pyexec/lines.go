package pyexec

import (
	"bytes"
	"encoding/json"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// logMessage is a log line as Python sends it, with two extensions that our SDK adds.
type logMessage struct {
	Level    int                       `json:"level"`
	Template *string                   `json:"template"`
	Values   map[string]protocol.Value `json:"values"`
	// Open marks part of a line that the process flushed before the line ended. It is true if more
	// follows, and false for the last part.
	Open *bool `json:"open"`
	// Process identifies a process forked by user code, or is 0 for the execution's own.
	Process int `json:"process"`
	// Call is the request number of the inline call that has logged it, or 0.
	Call int64 `json:"call"`
}

// logMarker starts a log message in the captured output. Forked processes must not write to the
// execution's channel, where their messages could be interleaved with others. They send their
// messages this way instead, as do threads that keep running after the result.
var logMarker = []byte("\x1ecoflux ")

// The parts of a line are joined into one log line if no pause between them exceeds lineIdleTimeout
// and all arrive within lineTimeout.
const (
	lineIdleTimeout = time.Second
	lineTimeout     = 10 * time.Second
)

// partialLine is a line that a process has flushed without a newline, as print(".", end="",
// flush=True) does.
type partialLine struct {
	level   int
	call    int64
	text    string
	started time.Time
	timer   *time.Timer
}

// log forwards a message and joins partial lines. The parts from one process arrive in order.
func (x *execution) log(m logMessage) {
	x.linesMu.Lock()
	defer x.linesMu.Unlock()
	line := x.lines[m.Process]
	if line != nil && (m.Open == nil || m.Level != line.level || m.Call != line.call) {
		x.endLine(m.Process)
		line = nil
	}
	if m.Open == nil || m.Template == nil {
		x.sendLog(m)
		for _, v := range m.Values {
			x.exec.removeValueFiles(v)
		}
		return
	}
	if line == nil {
		line = &partialLine{level: m.Level, call: m.Call, started: time.Now()}
		line.timer = time.AfterFunc(lineIdleTimeout, func() {
			x.linesMu.Lock()
			defer x.linesMu.Unlock()
			if x.lines[m.Process] == line {
				x.endLine(m.Process)
			}
		})
		x.lines[m.Process] = line
	}
	line.text += *m.Template
	if !*m.Open || len(line.text) >= maxOutputLine {
		x.endLine(m.Process)
		return
	}
	line.timer.Reset(min(lineIdleTimeout, time.Until(line.started.Add(lineTimeout))))
}

// endLine logs the partial line of a process. x.linesMu must be held.
func (x *execution) endLine(process int) {
	line := x.lines[process]
	delete(x.lines, process)
	line.timer.Stop()
	if line.text != "" {
		x.sendLog(logMessage{Level: line.level, Template: &line.text, Call: line.call})
	}
}

// endLines logs all partial lines.
func (x *execution) endLines() {
	x.linesMu.Lock()
	defer x.linesMu.Unlock()
	for process := range x.lines {
		x.endLine(process)
	}
}

// cutMessage searches a line of captured output for a log message, which may follow the start of
// another process's line.
func cutMessage(line []byte) (before []byte, m logMessage, found bool) {
	before, text, found := bytes.Cut(line, logMarker)
	if !found || json.Unmarshal(text, &m) != nil {
		return line, logMessage{}, false
	}
	return before, m, true
}
