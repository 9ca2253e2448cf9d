package configuration

import (
	"runtime/debug"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // the heap is small and short-lived
	goleak.VerifyTestMain(m)
}
