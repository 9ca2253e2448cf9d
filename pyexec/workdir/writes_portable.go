//go:build !linux || portable

package workdir

import "time"

// WriteWatcher finds no writes in the portable backend, because kqueue would need a descriptor for
// each deployed file.
type WriteWatcher struct{}

func (*WriteWatcher) Watch(string) error { return nil }

func (*WriteWatcher) Forget(string) {}

func (*WriteWatcher) Close() {}

func (*WriteWatcher) WrittenSince(string, time.Time, string) []string { return nil }
