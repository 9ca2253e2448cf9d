package pyexec

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// common is what all parts of a pool share: its settings and its lock.
type common struct {
	// These do not change after Start.
	cfg       Config
	log       hclog.Logger
	envSource EnvSource // may be nil
	// afterFunc starts the timer of a job's timeout. Tests override it.
	afterFunc func(time.Duration, func()) (stop func() bool)

	wg sync.WaitGroup // tracks executors, including those that are starting

	// mu is the pool's mu. It guards warned, and those fields of each part that say so.
	mu     sync.Mutex
	warned map[string]bool // see firstTime
}

// redact replaces the secrets of env in text.
func (cm *common) redact(env ImportEnv, text string) string {
	if len(env.Secrets) == 0 || cm.envSource == nil || text == "" {
		return text
	}
	return cm.envSource.Redact(text, slices.Collect(maps.Values(env.Secrets)))
}

func (cm *common) warnOnce(method string, err error) {
	if cm.firstTime(method) {
		cm.log.Warn("ignored a message from an executor", "method", method, "error", err)
	}
}

// firstTime reports whether this is the first call with name.
func (cm *common) firstTime(name string) bool {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	seen := cm.warned[name]
	cm.warned[name] = true
	return !seen
}
