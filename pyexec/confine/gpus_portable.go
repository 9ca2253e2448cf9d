//go:build !linux || portable

package confine

// FindGPUs returns no GPUs, because the portable backend does not detect them.
func FindGPUs() []string { return nil }
