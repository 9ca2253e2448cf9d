package pyexec

import "encoding/json"

// A call in a shared process may leave asyncio tasks behind. It then sends keepLine before its exit,
// and can log until the process sends forgetLine (sdk/coflux/_runtime/_shared_processes/_shared_tasks.py).
const keepLine, forgetLine = "keep", "forget"

// keepLog lets a call log after its end.
func (s *sharedProcess) keepLog(x *execution) {
	x.logsAfterEnd.Store(true)
	s.ended.Store(x.job.ExecutionID, x)
}

// receiveLate handles a line from a call that has ended.
func (s *sharedProcess) receiveLate(id string, line []byte) {
	kept, _ := s.ended.Load(id)
	x, ok := kept.(*execution)
	var m struct {
		Method string
		Params logMessage
	}
	switch {
	case !ok:
	case string(line) == forgetLine:
		s.ended.Delete(id)
	case json.Unmarshal(line, &m) != nil || m.Method != "log":
	case s.hasSecretValue.Load(): // the task may work for other calls, as that of a pool does
		s.ended.Delete(id)
		x.output(logWarning, "the output of this call's remaining asyncio tasks is not logged, because a call in this process has received a value with a secret")
	default:
		x.log(m.Params)
	}
}
