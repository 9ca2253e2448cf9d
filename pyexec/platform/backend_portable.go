//go:build !linux || portable

package platform

// IsPortable reports whether this program has the portable backend.
const IsPortable = true
