package pyexec

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// Threads and exit handlers keep running after a value is returned. After an error, which may be
// followed by a retry, they get 5 s. Any that are terminated early are named in the execution's
// log.
func TestWorkAfterResult(t *testing.T) { forEachMode(t, workAfterResult) }

func workAfterResult(t *testing.T, setMode func(*Config)) {
	for name, c := range map[string]struct {
		linger, timeout time.Duration
		seconds         int
		outcome, done   string
	}{
		"enough time":        {time.Hour, 0, 6, "return", "thread\nhandler\n"},
		"the node's limit":   {time.Second, 0, 1000, "return", ""},
		"the task's timeout": {time.Hour, 8 * time.Second, 1000, "return", ""},
		"an error":           {time.Hour, 0, 1000, "raise", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := newEngine(t, func(cfg *Config) { setMode(cfg); cfg.Linger = c.linger })
			file := filepath.Join(t.TempDir(), "done")
			h := e.start(protocol.Job{Target: "leave_thread_running", Arguments: values(t, file, c.seconds, c.outcome), Timeout: c.timeout})
			<-h.resultReady
			if done, _ := os.ReadFile(file); len(done) > 0 {
				t.Error("the result was reported only after the background work had finished")
			}
			h.wait(t)
			if done, _ := os.ReadFile(file); string(done) != c.done {
				t.Errorf("done: %q", done)
			}
			logs := strings.Join(h.logs, "\n")
			if strings.Contains(logs, "4 threads that were still running (uploader) were terminated") != (c.done == "") {
				t.Errorf("logs: %s", logs)
			}
			if c.done != "" && !strings.Contains(logs, "2 thread ends") {
				t.Errorf("output logged after the result was lost: %s", logs)
			}
		})
	}
}

// An execution that requests suspension receives the confirmation before its process exits.
func TestSuspensionIsConfirmed(t *testing.T) { forEachMode(t, suspensionIsConfirmed) }

func suspensionIsConfirmed(t *testing.T, setMode func(*Config)) {
	e := newEngine(t, setMode)
	file := filepath.Join(t.TempDir(), "confirmed")
	if h := e.run("record_suspension", file); h.summary() != "terminated" || len(h.logs) != 1 || h.logs[0] != "1 suspending" {
		t.Error(h.summary(), h.logs)
	}
	if _, err := os.Stat(file); err != nil {
		t.Error("the suspension was not confirmed")
	}
}
