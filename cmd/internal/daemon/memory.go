package daemon

import (
	"runtime/debug"

	"github.com/coflux-mesh/coflux/pyexec/confine"
)

const (
	// gcPercent is the default for GOGC. With many queued runs, each collection has a large heap to
	// scan; with Go's default of 100, collection takes twice as much time away from serving
	// requests.
	gcPercent = 200
	// memoryLimitPercent is the soft memory limit, as a percentage of the memory of the machine or
	// container. Beyond it, garbage is collected sooner.
	memoryLimitPercent = 70
)

// tuneGC configures the garbage collector. GOGC and GOMEMLIMIT take precedence.
func tuneGC(env func(string) (string, bool)) {
	if _, set := env("GOGC"); !set {
		debug.SetGCPercent(gcPercent)
	}
	if _, set := env("GOMEMLIMIT"); !set {
		debug.SetMemoryLimit(confine.Memory() / 100 * memoryLimitPercent)
	}
}
