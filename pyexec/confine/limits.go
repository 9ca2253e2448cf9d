package confine

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/node/text/bytesize"
)

// Limits are the resource limits of each process of an execution. Zero means unlimited.
// Subprocesses inherit the limits, and each is measured separately. If the node may create cgroups
// (see Groups), Memory also limits their combined use.
type Limits struct {
	Memory int64 `json:"memory,omitempty"` // bytes of heap, stacks and other writable private memory (RLIMIT_DATA)
	CPU    int64 `json:"cpu,omitempty"`    // seconds of CPU time
	Files  int64 `json:"files,omitempty"`  // open descriptors
}

// The lowest limits with which Python runs.
const (
	minMemory = 32 << 20
	minCPU    = 1
	minFiles  = 32
)

// cpuGrace is the CPU time, in seconds, between SIGXCPU, which an execution may catch, and SIGKILL.
const cpuGrace = 1

// ParseLimits parses items of the form memory=2G, cpu=60 (seconds) and files=1024.
func ParseLimits(items []string) (Limits, error) {
	var l Limits
	for _, item := range items {
		name, text, _ := strings.Cut(item, "=")
		var err error
		switch strings.TrimSpace(name) {
		case "memory":
			l.Memory, err = parseBytes(strings.TrimSpace(text))
		case "cpu":
			l.CPU, err = parseAtLeast(strings.TrimSpace(text), minCPU)
		case "files":
			l.Files, err = parseAtLeast(strings.TrimSpace(text), minFiles)
		default:
			err = errors.New("valid limits are memory, cpu and files")
		}
		if err != nil {
			return Limits{}, fmt.Errorf("invalid limit %q: %w; for example, use memory=2G,cpu=60,files=1024", item, err)
		}
	}
	return l, nil
}

func parseAtLeast(text string, minValue int64) (int64, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%q is not an integer", text)
	}
	if n < minValue {
		return 0, fmt.Errorf("must be at least %d", minValue)
	}
	return n, nil
}

// parseBytes parses an amount of memory.
func parseBytes(text string) (int64, error) {
	n, err := bytesize.ParseBinary(text)
	if err == nil && n < minMemory {
		return 0, fmt.Errorf("must be at least %dM", minMemory>>20)
	}
	return n, err
}

// Min returns the tighter of each limit in l and o.
func (l Limits) Min(o Limits) Limits {
	return Limits{tighter(l.Memory, o.Memory), tighter(l.CPU, o.CPU), tighter(l.Files, o.Files)}
}

func tighter(a, b int64) int64 {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}

// exitCannotRun is the exit status if a command cannot be confined or run. Shells use the same status.
const exitCannotRun = 126
