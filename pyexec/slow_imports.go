package pyexec

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// onSlowImport receives the time that a function has spent on imports, when it ends. It warns if
// that is most of the execution's time, and a fork server could have imported them.
func onSlowImport(x *execution, _ int64, params json.RawMessage) error {
	var p struct {
		Import   string          `json:"import"` // the slowest one, and its line
		Duration protocol.Millis `json:"ms"`
	}
	if err := protocol.Parse(params, &p); err != nil {
		return err
	}
	isModuleForked := x.exec.server.snapshot != ""
	if !isModuleForked || p.Duration.Duration() < time.Since(x.startedAt)/2 {
		return nil
	}
	x.slowImport.Store(&p.Import)
	// The text has no measurements, so that all calls of a run share one warning.
	text := fmt.Sprintf("%s spends most of its time importing %s, which each call repeats: import it at the top of the module, or set reuse_process=True", x.job.Target, p.Import)
	x.call(func(h protocol.Caller) { h.WarnOnce(text) })
	return nil
}
