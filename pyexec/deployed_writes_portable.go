//go:build !linux || portable

package pyexec

import "time"

// writeWatcher finds no writes in the portable backend, because kqueue would need a descriptor for
// each deployed file.
type writeWatcher struct{}

func (*writeWatcher) watch(string) error { return nil }

func (*writeWatcher) forget(string) {}

func (*writeWatcher) close() {}

func (*writeWatcher) writtenSince(string, time.Time, string) []string { return nil }
