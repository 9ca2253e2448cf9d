// Package repair repairs a failed step, and retries or dismisses failed runs.
package repair
